// The form for a policy, a role or a token. It only changes the draft: the server checks the contents.

const LIFETIME = " *(\\d+(\\.\\d+)?[smhd])* *";

/** The largest unit of the API's durations is the hour. */
const withoutDays = (text) => text.trim().replace(/([\d.]+)d/g, (_, days) => `${days * 24}h`);

function aclForm(at) {
  const { kind, edit } = at;
  const { draft } = edit;
  const isNew = at.id === "create";
  const field = (name, label = name, read = (text) => text.trim(), pattern) => h("label", { key: name, class: "field" }, h("span", {}, label),
    h("input", { type: "text", name, pattern, required: name === "Name", readonly: edit.isBusy, autocomplete: "off", spellcheck: "false",
      once: (node) => { node.value = [draft[name]].flat().join(", "); },
      oninput: ({ target }) => { draft[name] = read(target.value); } }));
  const cancel = () => {
    at.edit = null;
    if (isNew) go(links.page("acls"));
    else renew();
    draw();
  };
  return [
    h("form", { key: "form", once: (node) => node.querySelector("input").focus(), onsubmit: (event) => { event.preventDefault(); saveAcl(at); } },
      kind !== "token" && field("Name"),
      field("Description"),
      kind === "policy" && !isBuiltIn(edit.base) && [
        field("Datacenters", "Datacenters, separated by commas; empty for all", (text) => text.split(/[\s,]+/).filter(Boolean)),
        rulesField(edit),
      ],
      kind !== "policy" && grantsField(kind, edit),
      // The API cannot change these later.
      kind === "token" && isNew && [
        field("ExpirationTTL", "Lifetime, such as 30m, 12h or 30d; empty for unlimited", withoutDays, LIFETIME),
        h("label", { key: "local", class: "field" },
          h("input", { type: "checkbox", name: "Local", onchange: ({ target }) => { draft.Local = target.checked; } }), `Valid only in ${shownDatacenter()}`),
      ],
      edit.theirs && aclConflict(edit.theirs),
      failureLine(edit),
      h("div", { key: "actions", class: "actions" },
        h("button", { type: "submit", class: edit.theirs ? "danger" : "main", disabled: edit.isBusy }, edit.theirs ? "Replace theirs with yours" : isNew ? "Create" : "Save"),
        h("button", { type: "button", disabled: edit.isBusy, onclick: cancel }, "Cancel"))),
    // Going to the settings for a stronger token would lose the draft.
    edit.failure?.isDenied && token && h("div", { key: "token", class: "apart" }, tokenForm()),
  ];
}

const aclConflict = (theirs) => h("div", { key: "conflict", class: "trouble" },
  h("p", {}, "Their values:"),
  Object.entries(theirs).map(([field, value]) => [
    h("b", {}, field),
    h("pre", { tabindex: "0" }, (field in GRANTS ? grantsText({ [field]: value }) : [value].flat().join(", ")) || "(empty)"),
  ]));

/** The line that the server's error names, or 0. Quoted parts of the error repeat the policy's own text. */
const faultyLine = (message) => Number(/(?:: At|in line) (\d+)/.exec(message.replace(/"(?:\\.|[^"\\])*"/g, ""))?.[1] ?? 0);

const RULES_ROWS_LEAST = 8;

/** The field grows with its text and never wraps, so the numbered rows behind it stay in line. */
function rulesField(edit) {
  const text = edit.draft.Rules ?? "";
  const lines = text.split(/\r\n?|\n/);
  const reveal = (row) => {
    const area = document.getElementById("rules");
    const end = lines.slice(0, edit.line).join("\n").length;
    area.setSelectionRange(end, end);
    area.focus({ preventScroll: true });
    row.scrollIntoView({ block: "center" });
  };
  return h("div", { key: "rules", class: "field" }, h("span", {}, h("label", { for: "rules" }, "Rules, in HCL or JSON")),
    h("div", { class: "rules" },
      h("div", { "aria-hidden": "true" }, lines.map((_, at) => h("div", at + 1 === edit.line ? { key: "faulty", class: "faulty", once: reveal } : {}, at + 1))),
      h("textarea", { id: "rules", rows: Math.max(RULES_ROWS_LEAST, lines.length + 1), readonly: edit.isBusy, wrap: "off", spellcheck: "false", autocomplete: "off",
        placeholder: 'key_prefix "app/" {\n  policy = "read"\n}',
        "aria-invalid": edit.line > 0 && "true", "aria-describedby": edit.line > 0 && "refusal",
        once: (node) => { node.value = text; },
        oninput: ({ target }) => { edit.draft.Rules = target.value; edit.line = 0; draw(); } })));
}

function grantsField(kind, edit) {
  const { draft, adding } = edit;
  const { list } = GRANTS[adding.field];
  const known = Object.values((list && ask(list, { isState: true, isOptional: true }).value) ?? []);
  const add = (event) => {
    event.preventDefault();
    addGrant(edit);
    draw();
  };
  return h("fieldset", { key: "grants", class: "field" }, h("legend", {}, "Grants"),
    grants(draft).map(({ field, entry, text }) => h("p", {},
      h("button", { type: "button", class: "small", "aria-label": `Remove ${text}`,
        onclick: () => { draft[field] = draft[field].filter((other) => other !== entry); draw(); } }, "Remove"), "  ", text)),
    h("div", { key: "add", class: "tools" },
      h("select", { "aria-label": "Kind of grant", onchange: ({ target }) => { adding.field = target.value; draw(); } },
        Object.keys(GRANTS).filter((field) => kind === "token" || field !== "Roles").map((field) => h("option", { value: field }, GRANTS[field].word))),
      h("input", { id: "grant", list: "known", "aria-label": `Name of the ${GRANTS[adding.field].word}`, placeholder: "name", autocomplete: "off", spellcheck: "false",
        oninput: ({ target }) => { adding.name = target.value.trim(); },
        onkeydown: (event) => { if (event.key === "Enter") add(event); } }),
      h("datalist", { id: "known" }, known.map((one) => h("option", { value: one.Name ?? one.TemplateName }))),
      h("button", { type: "button", onclick: add }, "Add")));
}

/** A save calls this too, so that a name that was typed but not added is not dropped. */
function addGrant({ draft, adding }) {
  if (!adding.name) return;
  draft[adding.field] = [...draft[adding.field] ?? [], GRANTS[adding.field].entryOf(adding.name)];
  adding.name = "";
  document.getElementById("grant").value = "";
}
