// One policy, role or token: shown, saved and deleted. The API replaces a whole object and has no
// check-and-set, so a save reads the object again and changes only the fields that were edited.

const ACL_KINDS = {
  policy: { title: "Policy", loss: "Every token and role that has it loses its rights." },
  role: { title: "Role", loss: "Every token that has it loses its rights." },
  token: { title: "Token", loss: "It stops working for every program that uses it." },
};

const aclPath = (kind, id) => `acl/${kind}/${part(id)}`;
const aclId = (object) => object.AccessorID ?? object.ID;
const aclName = (object) => object.Name || object.Description || aclId(object);
const isBuiltIn = (object) => Boolean(aclId(object)?.startsWith("00000000-0000-0000-0000-0000000000"));

/** The server keeps the secret of a token that is sent back without one. */
const withoutSecret = (text) => ({ ...JSON.parse(text), SecretID: undefined });

pages.acl = (at) => {
  const { kind, id } = at;
  const { title } = ACL_KINDS[kind];
  if (id === "create") {
    const given = ["Policies", "Roles"].filter((field) => kind === "token" && query(GRANTS[field].word));
    if (!at.edit) beginAclEdit(at, Object.fromEntries(given.map((field) => [field, [{ Name: query(GRANTS[field].word) }]])));
    return { title: `New ${kind}`, body: h("section", { class: "panel" }, aclForm(at)) };
  }
  const path = aclPath(kind, id);
  // A missing token is refused with the same status as a reader whose own token is unknown.
  const isGone = Boolean(answers.get(path)?.error.includes("does not exist"));
  const answer = ask(path, { read: withoutSecret, isState: true, isOptional: isGone });
  const object = !isGone && answer.value;
  return {
    title: object ? aclName(object) : title,
    body: panel(title, path,
      at.secret && h("p", { key: "secret", role: "status" }, "The secret, which this page shows only now: ", command(at.secret, "token")),
      // The API calls a token filtered if it hides the secret, which is not shown anyway.
      isGone ? h("p", { key: "gone" }, `There is no such ${kind} in this datacenter.`) : trouble({ ...answer, isFiltered: false }),
      object && answer.warning && h("p", { key: "warning", class: "trouble", role: "alert" },
        state("warn", at.isSaved && !at.edit ? "Saved with a warning" : "Warning"), ": ", answer.warning),
      at.edit ? aclForm(at) : object && aclViewer(at, object)),
  };
};

const aclViewer = (at, object) => h("div", { key: "viewer" },
  h("dl", { class: "pairs" },
    fact(at.kind === "token" ? "Accessor" : "Id", aclId(object)),
    object.Description && fact("Description", object.Description),
    at.kind === "policy"
      ? fact("Datacenters", object.Datacenters?.join(", ") || "all")
      : fact("Grants", grants(object).length
        ? grants(object).map(({ field, entry, text }) => h("div", {}, entry.ID ? h("a", { href: links.acl(GRANTS[field].word, entry.ID) }, text) : text))
        : "none"),
    at.kind === "token" && [fact("Scope", object.Local ? "local" : "global"), fact("Expires", object.ExpirationTime ?? "never")],
    object.AuthMethod && fact("Auth method", object.AuthMethod)),
  at.kind === "policy" && h("pre", { tabindex: "0", "aria-label": "Rules" }, object.Rules.replaceAll("\r\n", "\n")),
  h("div", { key: "actions", class: "actions" },
    isManaged(object)
      ? h("p", { class: "faint" }, "This token belongs to an enrolled node. Its grants follow the rule or join token that admitted the node.")
      : h("button", { type: "button", class: "main", onclick: () => { beginAclEdit(at, object); draw(); } }, "Edit"),
    at.kind !== "token" && h("a", { class: "button", href: `${links.acl("token", "create")}?${at.kind}=${part(object.Name)}` }, `New token with this ${at.kind}`),
    !isBuiltIn(object) && h("button", { type: "button", class: "danger quiet", onclick: () => askAclDelete(at, object) }, "Delete")));

/** Whether enrolment sets a token's grants. A node without any gets a node identity, to which an operator may add. */
const isManaged = (object) => object.Local && !object.NodeIdentities?.length && nodeTokens().has(object.AccessorID);

function beginAclEdit(at, base) {
  at.edit = { base, draft: { ...base }, adding: { field: "Policies", name: "" } };
  isUnsaved = () => Boolean(at.edit) && (editedFields(at.edit).length > 0 || at.edit.adding.name !== "");
  results = [];
}

/** The API leaves out a field that is empty. */
const comparable = (value) => (!value || value.length === 0 ? "" : JSON.stringify(value));
const differ = (a, b, field) => comparable(a[field]) !== comparable(b[field]);
const editedFields = ({ base, draft }) => Object.keys(draft).filter((field) => differ(base, draft, field));

async function saveAcl(at) {
  const { kind, edit } = at;
  const { base, draft } = edit;
  const isNew = !aclId(base);
  addGrant(edit);
  edit.line = 0;
  const write = async (request) => {
    const path = isNew ? `acl/${kind}` : aclPath(kind, aclId(base));
    const stored = isNew ? base : withoutSecret((await request(path)).text);
    const edited = editedFields(edit);
    const conflicts = edited.filter((field) => differ(stored, base, field) && differ(stored, draft, field));
    if (conflicts.some((field) => !edit.theirs || !(field in edit.theirs) || differ(stored, edit.theirs, field))) {
      edit.theirs = pick(stored, conflicts);
      throw new Conflict("somebody else changed the same fields.");
    }
    return request(path, { method: "PUT", body: JSON.stringify({ ...stored, ...pick(draft, edited) }) });
  };
  await change({
    subject: `${kind} ${aclName(draft) ?? "without a description"}`,
    verb: "saved",
    form: edit,
    write,
    finish: ({ text, headers }) => showSaved(at, text, warningIn(headers)),
    missed: isNew && kind === "token" && SECRET_MISSED,
  });
  edit.line = faultyLine(edit.failure?.text ?? "");
  draw();
}

const pick = (object, fields) => Object.fromEntries(fields.map((field) => [field, object[field]]));

function showSaved(at, text, warning) {
  const saved = withoutSecret(text);
  at.edit = null;
  if (at.id === "create") {
    go(links.acl(at.kind, aclId(saved)));
    here.secret = JSON.parse(text).SecretID;
  }
  here.isSaved = true;
  answers.set(aclPath(at.kind, here.id), { ...NONE, value: saved, warning, at: now(), until: now() + CALM });
  return warning ? "" : "Saved.";
}

function askAclDelete(at, object) {
  const subject = `${at.kind} ${aclName(object)}`;
  question = {
    title: `Delete this ${at.kind}?`,
    text: [h("b", {}, aclName(object)), "\n", ACL_KINDS[at.kind].loss],
    action: `Delete the ${at.kind}`,
    run: () => change({
      subject,
      verb: "deleted",
      write: (request) => request(aclPath(at.kind, aclId(object)), { method: "DELETE" }),
      finish: () => {
        go(links.page("acls"));
        return `Deleted the ${subject}`;
      },
    }),
  };
  draw();
}
