// Keys, one folder at a time. Only a search reads all names below it: a cluster may have 100,000.

const KEYS_MOST = 1_000;

/** What was listed last, to be shown until the names for a search have arrived. */
let listed = { prefix: "", names: [] };

pages.keys = (at) => {
  const { prefix } = at;
  const text = query("filter").toLowerCase();
  // The server can only match a prefix, so a search needs all names below the folder.
  const path = `kv/${part(prefix)}?keys${text ? "" : "&separator=/"}`;
  const answer = askState(path);
  if (at.name && (answer.value === null || at.edit)) return pages.key(at);
  if (answer.value !== undefined) listed = { prefix, names: answer.value ?? [] };
  // The locked keys, and the entries of this folder below which one is.
  const held = askState(`kv/${isStep(prefix) ? "" : part(prefix)}?keys&locked`).value ?? [];
  const locked = new Set(held.flatMap((name) => [name, name.slice(0, name.indexOf("/", prefix.length) + 1)]));
  const matches = (name) => name.startsWith(prefix) && name.slice(prefix.length).toLowerCase().includes(text);
  const names = listed.prefix === prefix ? listed.names.filter(matches) : [];
  return {
    title: prefix || "Keys",
    body: panel(prefix ? "In this folder" : "All keys", path,
      crumbs(prefix),
      h("div", { key: "tools", class: "tools" }, search("Search"),
        answer.value !== undefined && tally(count(names.length, "name"), answer),
        h("a", { class: "button", href: links.create(prefix) }, "New key"),
        prefix.endsWith("/") && h("button", { type: "button", class: "danger quiet", onclick: () => askDeleteFolder(prefix) }, "Delete folder")),
      trouble(answer),
      answer.value !== undefined && !names.length && !mayHide(answer) && h("p", { key: "none", class: "faint" }, text ? "No name contains that." : "No keys here."),
      names.length > 0 && table("Names", ["Name", "Kind"], cut(names, KEYS_MOST, 2, (name) => keyRow(name, prefix, locked)))),
  };
};

function keyRow(name, prefix, locked) {
  const isFolder = name.endsWith("/") && name !== prefix;
  return h("tr", { key: name },
    h("th", { scope: "row" }, h("a", { href: isFolder ? links.folder(name) : links.key(name) }, name.slice(prefix.length) || name)),
    h("td", {}, locked.has(name) ? state("warn", isFolder ? "folder with a locked key" : "locked key") : isFolder ? "folder" : "key"));
}

/** The way from all keys down to a folder. */
function crumbs(name) {
  const parts = name.split("/").slice(0, -1);
  return h("p", { key: "crumbs", class: "crumbs" },
    h("a", { href: links.folder("") }, "All keys"),
    parts.map((one, at) => [" / ", h("a", { href: links.folder(`${parts.slice(0, at + 1).join("/")}/`) }, one || "(empty)")]));
}

/** First says how much would go, and has the name typed. */
function askDeleteFolder(prefix) {
  // Without the slash at its end `test` would take `test2` along; an empty one is every key.
  if (!prefix.endsWith("/")) return;
  const path = `kv/${part(prefix)}`;
  const about = { subject: `folder ${prefix}`, verb: "deleted" };
  const run = () => change({ ...about, write: (request) => request(`${path}?recurse`, { method: "DELETE" }), finish: () => leaveDeleted(prefix) });
  const countOf = async (which) => JSON.parse((await send(`${path}?${which}`)).text)?.length ?? 0;
  prepare(about, Promise.all([countOf("keys"), countOf("keys&locked")]), ([all, locked]) => {
    question = {
      title: "Delete this folder?",
      text: [`${count(all, "key")} below ${prefix} would be gone for good, and whatever is written there until then.`,
        locked > 0 && ["\n", state("warn", `${count(locked, "key is", "keys are")} locked.`), " A holder loses its lock, and may go on working until it notices."]],
      action: `Delete ${count(all, "key")}`,
      name: prefix,
      run,
    };
  });
}

/** Goes to the folder that held a key or folder, and returns the words for that. */
function leaveDeleted(name) {
  listed = { prefix: "", names: [] };
  go(links.folder(parentOf(name)));
  return `Deleted ${name}`;
}

/** The folder that holds a key or folder. */
const parentOf = (name) => name.replace(/[^/]*\/?$/, "");
