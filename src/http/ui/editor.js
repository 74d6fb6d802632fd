// One key: shown first, changed on request. A save names the index that was read, so it never
// overwrites what somebody else wrote since; then both values are shown, and what was typed stays.

/** An entry with its bytes. Flags have 64 bits, which numbers here have not: they stay text. */
function readEntry(text) {
  const entry = JSON.parse(text.replace(/"Flags":(\d+)/, '"Flags":"$1"'))?.[0];
  if (!entry) return null;
  const bytes = Uint8Array.from(atob(entry.Value ?? ""), (char) => char.charCodeAt(0));
  return { flags: entry.Flags, index: entry.ModifyIndex, created: entry.CreateIndex, session: entry.Session, bytes, ...textOf(bytes) };
}

/** A value as `text` with the `newline` to save it with. The text is null if saving would not give the same bytes back. */
function textOf(bytes) {
  try {
    const stored = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(bytes);
    // A text field turns every line end into a line feed.
    const text = stored.replace(/\r\n?/g, "\n");
    const newline = stored.includes("\r") ? "\r\n" : "\n";
    return { text: !text.includes("\0") && text.replaceAll("\n", newline) === stored ? text : null, newline };
  } catch {
    return { text: null };
  }
}

const HEX_MOST = 4_096;

/** The first bytes as people read them: place, bytes, and the letters among them. */
function hex(bytes) {
  const lines = [];
  for (let at = 0; at < Math.min(bytes.length, HEX_MOST); at += 16) {
    const row = [...bytes.subarray(at, at + 16)];
    const codes = row.map((byte) => byte.toString(16).padStart(2, "0")).join(" ");
    const letters = row.map((byte) => (byte > 31 && byte < 127 ? String.fromCharCode(byte) : ".")).join("");
    lines.push(`${at.toString(16).padStart(6, "0")}  ${codes.padEnd(47)}  ${letters}`);
  }
  return lines.join("\n");
}

const shownValue = (entry) => (entry.text === null ? hex(entry.bytes) : entry.text);

pages.key = (at) => {
  if (isStep(at.name)) {
    return { title: at.name, body: h("p", {}, "Browsers take this name for a step in the path and cannot ask for it. This can: ", command(`quorate kv get ${at.name}`)) };
  }
  const path = `kv/${part(at.name)}`;
  const answer = askState(path, readEntry);
  const entry = answer.value;
  return {
    title: at.name,
    body: panel("Value", path,
      crumbs(at.name),
      trouble(answer),
      entry === null && !at.edit && h("p", { key: "none" }, "There is no such key. ", h("a", { href: links.create(parentOf(at.name)) }, "New key")),
      at.edit ? editor(at, entry) : entry && viewer(at, entry)),
  };
};

const viewer = (at, entry) => h("div", { key: "viewer" },
  h("dl", { class: "pairs facts" },
    fact("Size", size(entry.bytes.length)), fact("Flags", entry.flags), fact("Changed at index", entry.index), fact("Created at index", entry.created)),
  entry.session && lock(entry.session),
  entry.bytes.length ? h("pre", { tabindex: "0", "aria-label": "Value" }, shownValue(entry)) : h("p", { class: "faint" }, "The value is empty."),
  entry.text === null && h("p", { key: "binary" }, "This value is not plain text, so it cannot be edited here. ",
    entry.bytes.length > HEX_MOST && `Its first ${size(HEX_MOST)} are shown. `, command(`quorate kv put ${at.name.startsWith("/") ? "-literal " : ""}${quoted(at.name)} @FILE`)),
  h("div", { class: "actions" },
    entry.text !== null && !entry.session && h("button", { key: "edit", type: "button", class: "main", onclick: () => beginEdit(at, entry) }, "Edit"),
    h("button", { key: "file", type: "button", onclick: () => saveAsFile(at.name, entry.bytes) }, "Save as a file"),
    entry.session
      ? h("button", { key: "release", type: "button", class: "danger quiet", onclick: () => askEndSession(entry.session, "End the session that holds this lock?") }, "Release the lock")
      : h("button", { key: "delete", type: "button", class: "danger quiet", onclick: () => askDelete(at, entry) }, "Delete")));

/** Saves the bytes that were read, because a link to the API cannot carry the token. */
function saveAsFile(name, bytes) {
  const link = document.createElement("a");
  link.href = URL.createObjectURL(new Blob([bytes], { type: "application/octet-stream" }));
  link.download = name.split("/").pop() || "value";
  link.click();
  URL.revokeObjectURL(link.href);
}

/** Which session holds a key. Its details need the right to read the sessions of its node. */
function lock(id) {
  const session = askState(`session/info/${part(id)}`).value?.[0];
  return h("div", { key: "lock", class: "trouble" },
    h("p", {}, state("warn", "Locked"), " by the session ", h("code", {}, id)),
    session && h("dl", { class: "pairs" },
      fact("Node", h("a", { href: links.page("nodes", session.Node) }, session.Node)),
      session.Name && fact("Name", session.Name),
      session.TTL && fact("TTL", session.TTL),
      fact("When it ends", fateOfKeys(session))));
}

const quoted = (text) => (/^[\w./][\w./-]*$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`);

function beginEdit(at, entry) {
  at.edit = { base: entry, text: entry.text, theirs: undefined };
  isUnsaved = () => Boolean(at.edit) && at.edit.text !== at.edit.base.text;
  results = [];
  draw();
}

const isJson = (text) => {
  try {
    return typeof JSON.parse(text) === "object";
  } catch {
    return false;
  }
};

function editor(at, entry) {
  const { edit } = at;
  const { theirs } = edit;
  const isOld = entry !== undefined && theirs === undefined && !edit.isBusy && entry?.index !== edit.base.index;
  return h("div", { key: "editor", class: "form" },
    isOld && h("p", { key: "old", class: "trouble" }, entry?.text === edit.text
      ? "The key now holds what you typed."
      : [state("warn", "Changed meanwhile"), ": somebody wrote this key since you opened it. Saving shows both values first."]),
    theirs && conflict(theirs),
    valueField(edit, theirs === undefined ? "Value" : "Your value"),
    failureLine(edit),
    h("div", { class: "actions" },
      // The API would overwrite a locked key. With the old index, a save only looks whether the lock is gone.
      theirs === undefined || theirs?.session
        ? h("button", { key: "save", type: "button", class: "main", disabled: edit.isBusy, onclick: () => save(at, edit.base) }, theirs ? "Try again" : "Save")
        : h("button", { key: "over", type: "button", class: "danger", disabled: edit.isBusy, onclick: () => save(at, theirs) }, "Replace theirs with yours"),
      h("button", { key: "cancel", type: "button", disabled: edit.isBusy, onclick: () => endEdit(at) }, theirs === undefined ? "Cancel" : "Keep theirs")));
}

/** What was read before may be older than what the editor has shown or written, so the key is read again. */
function endEdit(at) {
  at.edit = null;
  answers.delete(`kv/${part(at.name)}`);
  draw();
}

const valueField = (edit, label) => h("label", { key: "value", class: "field" }, h("span", {}, label),
  h("textarea", { rows: "16", readonly: edit.isBusy, spellcheck: "false", autocomplete: "off",
    once: (node) => { node.value = edit.text; if (edit.base) node.focus(); },
    oninput: (event) => { edit.text = event.target.value; draw(); } }),
  edit.base && edit.text.length < 65_536 && isJson(edit.base.text) && !isJson(edit.text) && h("span", { key: "json", class: "hint" }, "This was JSON, and is not any more."));

const conflict = (theirs) => h("div", { key: "conflict", class: "field" }, h("span", {}, "Their value"),
  theirs.session && lock(theirs.session),
  h("pre", { tabindex: "0", "aria-label": "Their value" }, shownValue(theirs)));

/** Writes what was typed, if the key still is what `over` says: null for no key. */
function save(at, over) {
  const { edit, name } = at;
  const path = `kv/${part(name)}`;
  const flags = over?.flags ?? edit.base?.flags ?? "0";
  const write = async (request) => {
    const { text } = await request(`${path}?cas=${over?.index ?? 0}&flags=${flags}`, { method: "PUT", body: edit.text.replaceAll("\n", edit.base?.newline ?? "\n") });
    if (text.trim() === "true") return;
    const found = readEntry((await request(path)).text);
    // A write whose answer was lost is found done at the next try, which a browser may make by itself.
    if (found?.text === edit.text) return;
    if (!edit.base) throw new Conflict("there is a key of this name already.");
    edit.theirs = found;
    throw new Conflict(found?.session ? "a session has locked this key." : `somebody else ${found ? "changed" : "deleted"} this key.`);
  };
  const finish = () => {
    endEdit(at);
    if (!edit.base) go(links.key(name));
    return "Saved.";
  };
  change({ subject: `key ${name}`, verb: "saved", form: edit, write, finish });
}

function askDelete({ name }, entry) {
  const write = async (request) => {
    const { text } = await request(`kv/${part(name)}?cas=${entry.index}`, { method: "DELETE" });
    if (text.trim() !== "true") throw new Conflict("somebody changed this key meanwhile.");
  };
  question = {
    title: "Delete this key?",
    text: name,
    action: "Delete",
    run: () => change({ subject: `key ${name}`, verb: "deleted", write, finish: () => leaveDeleted(name) }),
  };
  draw();
}

pages.create = (at) => {
  at.edit ??= { text: "", name: at.prefix };
  const { edit } = at;
  isUnsaved = () => Boolean(at.edit) && (edit.text !== "" || edit.name !== at.prefix);
  // The commands read `/app` as `app`, so they would not find such a key.
  const hasSlash = edit.name.startsWith("/");
  const isNameless = edit.name === "" || isStep(edit.name) || hasSlash;
  const create = () => {
    at.name = edit.name;
    save(at, null);
  };
  return {
    title: "New key",
    body: h("section", { class: "panel form" },
      crumbs(at.prefix),
      h("label", { class: "field" }, h("span", {}, "Name"),
        h("input", { type: "text", readonly: edit.isBusy, autocomplete: "off", spellcheck: "false",
          once: (node) => { node.value = edit.name; }, oninput: (event) => { edit.name = event.target.value; draw(); } }),
        hasSlash && h("span", { key: "slash", class: "hint" }, "A new key cannot begin with a slash."),
        isStep(edit.name) && h("span", { key: "step", class: "hint" }, "Browsers take this name for a step in the path.")),
      valueField(edit, "Value"),
      failureLine(edit),
      h("div", { class: "actions" },
        h("button", { type: "button", class: "main", disabled: isNameless || edit.isBusy, onclick: create }, "Create"),
        h("a", { class: "button", href: links.folder(at.prefix) }, "Cancel"))),
  };
};
