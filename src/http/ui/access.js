// Who may do what: enrolled nodes, tokens, roles and policies. A token's secret is shown only to
// the reader who has just created it.

const ACCESS_MOST = 500;

pages.access = (at) => ({
  title: "Access",
  body: [
    serviceToken(at),
    h("div", { key: "tools", class: "tools" }, search("Filter")),
    listing("Enrolled nodes", "secure-join/nodes", ["Node", "State", "Method", "Instance", "Renewed"], (node) =>
      [node.Node, node.Revoked ? "revoked" : "enrolled", node.Method, node.Instance, node.RenewTime]),
    listing("Tokens", "acl/tokens", ["Description", "Accessor", "Grants", "Scope", "Expires"], (one) =>
      [one.Description || "(none)", one.AccessorID, grants(one).join(", "), one.Local ? "local" : "global", one.ExpirationTime ?? "never"]),
    listing("Roles", "acl/roles", ["Name", "Description", "Grants"], (role) => [role.Name, role.Description, grants(role).join(", ")]),
    listing("Policies", "acl/policies", ["Name", "Description", "Datacenters"], (policy) =>
      [policy.Name, policy.Description, policy.Datacenters?.join(", ") || "all"], (policy) => links.page("acls", "policies", policy.ID)),
  ],
});

/** Creates a token with a service's identity. The secret is gone from the page when the reader leaves it. */
function serviceToken(at) {
  const create = async (event) => {
    event.preventDefault();
    const name = event.target.querySelector("input").value;
    const body = JSON.stringify({ Description: `Service ${name}`, ServiceIdentities: [{ ServiceName: name }] });
    try {
      at.made = { name, secret: JSON.parse((await send("acl/token", { method: "PUT", body })).text).SecretID };
    } catch (error) {
      at.made = { error: error instanceof Refused ? error.message : "the agent is not responding; look for the token in the list below." };
    }
    renew();
    draw();
  };
  return panel("A token for a service", "",
    h("p", { class: "faint" }, "It may register that service, and look up all services and nodes."),
    h("form", { key: "form", class: "tools", onsubmit: create },
      h("label", { class: "search" }, h("span", {}, "Service"), h("input", { type: "text", required: true, autocomplete: "off", spellcheck: "false" })),
      h("button", { type: "submit" }, "Create token")),
    at.made && h("p", { key: "made", role: "status" }, at.made.error
      ? [state("bad", "Not created"), ": ", at.made.error]
      : [`The token for ${at.made.name}, which this page shows only now: `, command(at.made.secret, "token")]));
}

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
    rows.length > 0 && table(title, columns, cut(rows, ACCESS_MOST, columns.length, ([entry, name, ...rest]) => h("tr", { key: entry.AccessorID ?? name },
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
