// Sessions, which hold the locks.

const SESSIONS_MOST = 1_000;

pages.sessions = () => {
  const answer = askState("session/list");
  const text = query("filter").toLowerCase();
  const kept = (answer.value ?? []).filter((one) => `${one.ID} ${one.Name} ${one.Node}`.toLowerCase().includes(text));
  return {
    title: "Sessions",
    body: panel("All sessions", "session/list",
      h("div", { key: "tools", class: "tools" }, search("Filter"), answer.value && tally(count(kept.length, "session"), answer)),
      trouble(answer),
      kept.length > 0 && sessionsTable(kept)),
  };
};

/** The most keys that one transaction may read. */
const LOCKS_MOST = 128;

/** The locked keys by the session that holds them. `isWhole` is false if a session may hold others. */
function askLocks() {
  const locked = ask("kv/?keys&locked", { isState: true, isOptional: true });
  const keys = locked.value ?? [];
  const isListed = locked.value !== undefined && !mayHide(locked) && keys.length <= LOCKS_MOST;
  if (!keys.length) return { bySession: new Map(), isWhole: isListed };
  const body = JSON.stringify(keys.slice(0, LOCKS_MOST).map((key) => ({ KV: { Verb: "get-or-empty", Key: key } })));
  const results = ask("txn", { body, isState: true, isOptional: true }).value?.Results ?? [];
  return {
    bySession: Map.groupBy(results.map((result) => result.KV), (entry) => entry.Session),
    isWhole: isListed && results.length === keys.length,
  };
}

function heldKeys(session, { bySession, isWhole }) {
  const entries = bySession.get(session.ID);
  if (!entries) return isWhole ? "none" : "not known";
  return [entries.map((entry) => h("div", {}, h("a", { href: links.key(entry.Key) }, entry.Key))), !isWhole && "and possibly others"];
}

function sessionsTable(sessions) {
  const locks = askLocks();
  const columns = ["Session", "Node", "Locked keys", "TTL", "When it ends", "Action"];
  return table("Sessions", columns, cut(sessions, SESSIONS_MOST, columns.length, (one) => h("tr", { key: one.ID },
    h("th", { scope: "row" }, one.Name && [one.Name, " "], short(one.ID)),
    h("td", {}, h("a", { href: links.page("nodes", one.Node) }, one.Node)),
    h("td", { class: "name" }, heldKeys(one, locks)),
    h("td", {}, one.TTL || "none"),
    h("td", {}, fateOfKeys(one)),
    h("td", {}, h("button", { type: "button", class: "small danger quiet", onclick: () => askEndSession(one.ID, "End this session?") }, "End")))));
}

const fateOfKeys = (session) => (session.Behavior === "delete" ? "its keys are deleted" : "its keys are released");

function askEndSession(id, title) {
  question = {
    title,
    text: "It loses all its locks. If its behaviour is to delete, those keys are deleted. Its program may go on working until it notices.",
    action: "End the session",
    run: () => change({
      subject: `session ${id}`,
      verb: "ended",
      write: (request) => request(`session/destroy/${part(id)}`, { method: "PUT" }),
      finish: () => "The session has ended.",
    }),
  };
  draw();
}
