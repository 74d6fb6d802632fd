// Who may do what: enrolled nodes, tokens and policies. A token's secret is never shown.

const ACCESS_MOST = 500;

pages.access = () => ({
  title: "Access",
  body: [
    h("div", { key: "tools", class: "tools" }, search("Filter")),
    listing("Enrolled nodes", "secure-join/nodes", ["Node", "State", "Method", "Instance", "Renewed"], (node) =>
      [node.Node, node.Revoked ? "revoked" : "enrolled", node.Method, node.Instance, node.RenewTime]),
    listing("Tokens", "acl/tokens", ["Accessor", "Description", "Grants", "Scope", "Expires"], (one) =>
      [one.AccessorID, one.Description, grants(one).join(", "), one.Local ? "local" : "global", one.ExpirationTime ?? "never"]),
    listing("Policies", "acl/policies", ["Name", "Description", "Datacenters"], (policy) =>
      [policy.Name, policy.Description, policy.Datacenters?.join(", ") || "all"], (policy) => links.page("acls", "policies", policy.ID)),
  ],
});

/** A panel with one row of texts for each entry of a list. */
function listing(title, path, columns, textsOf, hrefOf) {
  const answer = askState(path);
  const text = query("filter").toLowerCase();
  const rows = (answer.value ?? []).map((entry) => [entry, ...textsOf(entry)])
    .filter(([, ...texts]) => texts.join(" ").toLowerCase().includes(text));
  return panel(title, path,
    // These lists are whole or refused, so nothing is hidden in an answer.
    (answer.error || answer.value === undefined) && trouble(answer),
    answer.value && h("p", { key: "count", class: "faint" }, count(rows.length, "entry", "entries")),
    rows.length > 0 && table(title, columns, cut(rows, ACCESS_MOST, columns.length, ([entry, name, ...rest]) => h("tr", { key: name },
      h("th", { scope: "row" }, hrefOf ? h("a", { href: hrefOf(entry) }, name) : name),
      ...rest.map((cell) => h("td", {}, cell))))));
}

const grants = (one) => [
  ...(one.Policies ?? []).map((policy) => policy.Name),
  ...(one.Roles ?? []).map((role) => `role ${role.Name}`),
  ...(one.ServiceIdentities ?? []).map((identity) => `service ${identity.ServiceName}`),
  ...(one.NodeIdentities ?? []).map((identity) => `node ${identity.NodeName}`),
  ...(one.TemplatedPolicies ?? []).map((policy) => [policy.TemplateName, policy.TemplateVariables?.Name].join(" ").trim()),
];

pages.policy = ({ id }) => {
  const path = `acl/policy/${part(id)}`;
  const answer = askState(path);
  const policy = answer.value;
  return {
    title: policy?.Name ?? "Policy",
    body: panel("Rules", path, policy
      ? [h("p", {}, policy.Description), h("pre", { tabindex: "0", "aria-label": "Rules" }, policy.Rules)]
      : trouble(answer)),
  };
};
