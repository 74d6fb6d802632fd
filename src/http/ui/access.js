// Who may do what: policies, roles, tokens and enrolled nodes. A token's secret is shown only to
// the reader who has just created it.

const ACCESS_MOST = 500;
const ENROLLED = "secure-join/nodes";
const SECRET_MISSED = "You left before its secret came, so delete it and create another.";

/** The accessors of the tokens of enrolled nodes. */
const nodeTokens = () => new Set((ask(ENROLLED, { isState: true, isOptional: true }).value ?? []).map((node) => node.AccessorID));

pages.access = (at) => {
  // A fleet has far more nodes than people have tokens, so they are shown only when asked for.
  const showsNodes = Boolean(query("enrolled") || query("filter"));
  const hidden = showsNodes ? new Set() : nodeTokens();
  return {
    title: "Access",
    body: [
      serviceToken(at),
      h("div", { key: "tools", class: "tools" }, search("Filter"), choice("Enrolled nodes and their tokens", "enrolled", [["", "hide"], ["show", "show"]])),
      listing("Policies", "acl/policies", ["Name", "Description", "Datacenters"], (policy) =>
        [policy.Name, policy.Description, policy.Datacenters?.join(", ") || "all"], { kind: "policy" }),
      listing("Roles", "acl/roles", ["Name", "Description", "Grants"], (role) => [role.Name, role.Description, grantsText(role)], { kind: "role" }),
      listing("Tokens", "acl/tokens", ["Description", "Accessor", "Grants", "Scope", "Expires"], (one) =>
        [one.Description || "(none)", one.AccessorID, grantsText(one), one.Local ? "local" : "global", one.ExpirationTime ?? "never"],
      { kind: "token", isHidden: (one) => hidden.has(one.AccessorID) }),
      listing("Enrolled nodes", ENROLLED, ["Node", "State", "Running", "Method", "Instance", "Renewed"], (node) =>
        [node.Node, node.Revoked ? "revoked" : "enrolled", { true: "yes", false: "no" }[node.Running] ?? "not known", node.Method, node.Instance, node.RenewTime],
      { isHidden: () => !showsNodes }),
    ],
  };
};

/** Creates a token with a service's identity. The secret is gone from the page when the reader leaves it. */
function serviceToken(at) {
  const form = at.form ??= {};
  const create = (event) => {
    event.preventDefault();
    const field = event.target.querySelector("input");
    const name = field.value;
    const body = JSON.stringify({ Description: `Service ${name}`, ServiceIdentities: [{ ServiceName: name }] });
    const finish = ({ text }) => {
      form.made = { name, secret: JSON.parse(text).SecretID };
      // The answer may come before the second half of a double click, which an empty field stops.
      field.value = "";
    };
    change({ subject: `token for ${name}`, verb: "created", form, write: (request) => request("acl/token", { method: "PUT", body }), finish, missed: SECRET_MISSED });
  };
  return panel("A token for a service", "",
    h("p", { class: "faint" }, "It may register that service, and look up all services and nodes."),
    h("form", { key: "form", class: "tools", onsubmit: create },
      h("label", { class: "search" }, h("span", {}, "Service"), h("input", { type: "text", required: true, autocomplete: "off", spellcheck: "false" })),
      h("button", { type: "submit", disabled: form.isBusy }, "Create token")),
    failureLine(form),
    form.made && h("p", { key: "made", role: "status" }, `The token for ${form.made.name}, which this page shows only now: `, command(form.made.secret, "token")));
}

/** A panel with one row of texts for each entry of a list, ordered by name. Entries with a `kind` have their own pages. */
function listing(title, path, columns, textsOf, { kind, isHidden = () => false }) {
  const answer = askState(path);
  const text = query("filter").toLowerCase();
  const all = answer.value ?? [];
  const kept = all.filter((entry) => !isHidden(entry));
  const rows = kept.map((entry) => [entry, ...textsOf(entry)])
    .filter(([, ...texts]) => texts.join(" ").toLowerCase().includes(text))
    .sort(([, a], [, b]) => order(a.toLowerCase(), b.toLowerCase()));
  return panel(title, path,
    // These lists are whole or refused, so nothing is hidden in an answer.
    (answer.error || answer.value === undefined) && trouble(answer),
    answer.value && h("p", { key: "count", class: "tools faint" },
      kind && h("a", { class: "button", href: links.acl(kind, "create") }, `New ${kind}`), count(rows.length, "entry", "entries"),
      kept.length < all.length && ` shown, ${(all.length - kept.length).toLocaleString("en")} hidden`),
    rows.length > 0 && table(title, columns, cut(rows, ACCESS_MOST, columns.length, ([entry, name, ...rest]) => h("tr", { key: entry.AccessorID ?? name },
      h("th", { scope: "row" }, kind ? h("a", { href: links.acl(kind, aclId(entry)) }, name) : name),
      ...rest.map((cell) => h("td", {}, cell))))));
}

/** What a token or role can be granted, by the API's field. `list` is where names are suggested from. */
const GRANTS = {
  Policies: { word: "policy", list: "acl/policies", entryOf: (name) => ({ Name: name }) },
  Roles: { word: "role", list: "acl/roles", entryOf: (name) => ({ Name: name }) },
  ServiceIdentities: { word: "service", entryOf: (name) => ({ ServiceName: name }) },
  NodeIdentities: { word: "node", entryOf: (name) => ({ NodeName: name, Datacenter: shownDatacenter() }) },
  TemplatedPolicies: { word: "template", list: "acl/templated-policies", entryOf: (text) => {
    const [template, ...variable] = text.split(/\s+/);
    return { TemplateName: template, TemplateVariables: { name: variable.join(" ") } };
  } },
};

const grants = (object) => Object.entries(GRANTS).flatMap(([field, { word }]) => (object[field] ?? []).map((entry) => {
  const name = entry.Name ?? entry.ServiceName ?? entry.NodeName ?? entry.TemplateName;
  const scope = entry.Datacenter ?? entry.Datacenters?.join(", ");
  return { field, entry, text: [word, name, entry.TemplateVariables?.name, scope && `(in ${scope})`].filter(Boolean).join(" ") };
}));

const grantsText = (object) => grants(object).map((grant) => grant.text).join("\n");
