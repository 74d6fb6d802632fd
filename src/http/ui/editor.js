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
    entry.bytes.length > HEX_MOST && `Its first ${size(HEX_MOST)} are shown. `, command(`quorate kv put ${quoted(at.name)} @FILE`)),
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
  at.edit = { base: entry, text: entry.text, theirs: undefined, error: "" };
  isUnsaved = () => Boolean(at.edit) && at.edit.text !== at.edit.base.text;
  done = "";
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
  const isOld = entry !== undefined && edit.theirs === undefined && entry?.index !== edit.base.index;
  return h("div", { key: "editor", class: "form" },
    isOld && h("p", { key: "old", class: "trouble" }, state("warn", "Changed meanwhile"), ": somebody wrote this key since you opened it. Saving shows both values first."),
    edit.theirs !== undefined && conflict(at),
    valueField(edit, edit.theirs === undefined ? "Value" : "Your value"),
    edit.error && h("p", { key: "error", class: "trouble", role: "alert" }, state("bad", "Not saved"), ": ", edit.error),
    h("div", { class: "actions" },
      edit.theirs === undefined
        ? h("button", { key: "save", type: "button", class: "main", disabled: edit.isBusy, onclick: () => save(at, edit.base) }, "Save")
        : h("button", { key: "over", type: "button", class: "danger", disabled: edit.isBusy, onclick: () => save(at, edit.theirs) }, "Replace theirs with yours"),
      h("button", { key: "cancel", type: "button", onclick: () => { at.edit = null; draw(); } }, edit.theirs === undefined ? "Cancel" : "Keep theirs")));
}

const valueField = (edit, label) => h("label", { key: "value", class: "field" }, h("span", {}, label),
  h("textarea", { rows: "16", spellcheck: "false", autocomplete: "off",
    once: (node) => { node.value = edit.text; if (edit.base) node.focus(); },
    oninput: (event) => { edit.text = event.target.value; draw(); } }),
  edit.base && edit.text.length < 65_536 && isJson(edit.base.text) && !isJson(edit.text) && h("span", { key: "json", class: "hint" }, "This was JSON, and is not any more."));

const conflict = ({ edit }) => h("div", { key: "conflict", class: "trouble", role: "alert" },
  h("p", {}, state("warn", "Not saved"), edit.theirs ? ": somebody else changed this key. It holds now:" : ": somebody else deleted this key."),
  edit.theirs && h("pre", { tabindex: "0", "aria-label": "Their value" }, shownValue(edit.theirs)));

/** Writes what was typed, if the key still is what `over` says: null for no key. */
async function save(at, over) {
  const { edit } = at;
  const path = `kv/${part(at.name)}`;
  const flags = over?.flags ?? edit.base?.flags ?? "0";
  edit.isBusy = true;
  edit.error = "";
  draw();
  try {
    const { text } = await send(`${path}?cas=${over?.index ?? 0}&flags=${flags}`, { method: "PUT", body: edit.text.replaceAll("\n", edit.base?.newline ?? "\n") });
    const found = readEntry((await send(path)).text);
    // A write whose answer was lost is found done at the next try.
    if (text.trim() === "true" || (over && found?.text === edit.text)) {
      at.edit = null;
      isUnsaved = () => false;
      if (at.page === "create") go(links.key(at.name));
      done = "Saved.";
      answers.set(path, { ...NONE, value: found, at: now(), until: now() + CALM });
    } else {
      edit.theirs = found;
    }
  } catch (error) {
    edit.error = error instanceof Refused ? error.message : "the agent is not responding. What you typed is still here.";
  }
  edit.isBusy = false;
  draw();
}

function askDelete(at, entry) {
  question = {
    title: "Delete this key?",
    text: at.name,
    action: "Delete",
    run: async () => {
      const path = `kv/${part(at.name)}`;
      try {
        const { text } = await send(`${path}?cas=${entry.index}`, { method: "DELETE" });
        if (text.trim() === "true") {
          go(links.folder(parentOf(at.name)));
          done = `Deleted ${at.name}`;
          return;
        }
        done = "Not deleted: somebody changed this key meanwhile. This is what it holds now.";
      } catch (error) {
        done = `It is not known whether the key was deleted: ${error.message}`;
      }
      renew();
      draw();
    },
  };
  draw();
}

pages.create = (at) => {
  at.edit ??= { text: "", name: at.prefix, error: "" };
  const { edit } = at;
  isUnsaved = () => Boolean(at.edit) && (edit.text !== "" || edit.name !== at.prefix);
  const isNameless = edit.name === "" || isStep(edit.name);
  const create = async () => {
    at.name = edit.name;
    await save(at, null);
    if (edit.theirs) {
      edit.error = "there is a key of this name already.";
      edit.theirs = undefined;
      draw();
    }
  };
  return {
    title: "New key",
    body: h("section", { class: "panel form" },
      crumbs(at.prefix),
      h("label", { class: "field" }, h("span", {}, "Name"),
        h("input", { type: "text", autocomplete: "off", spellcheck: "false",
          once: (node) => { node.value = edit.name; }, oninput: (event) => { edit.name = event.target.value; draw(); } }),
        isStep(edit.name) && h("span", { key: "step", class: "hint" }, "Browsers take this name for a step in the path.")),
      valueField(edit, "Value"),
      edit.error && h("p", { key: "error", class: "trouble", role: "alert" }, state("bad", "Not saved"), ": ", edit.error),
      h("div", { class: "actions" },
        h("button", { type: "button", class: "main", disabled: isNameless || edit.isBusy, onclick: create }, "Create"),
        h("a", { class: "button", href: links.folder(at.prefix) }, "Cancel"))),
  };
};
