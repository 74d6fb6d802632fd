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

const sessionsTable = (sessions) =>
  table("Sessions", ["Session", "Node", "TTL", "When it ends", "Action"], cut(sessions, SESSIONS_MOST, 5, (one) => h("tr", { key: one.ID },
    h("th", { scope: "row" }, one.Name && [one.Name, " "], short(one.ID)),
    h("td", {}, h("a", { href: links.page("nodes", one.Node) }, one.Node)),
    h("td", {}, one.TTL || "none"),
    h("td", {}, fateOfKeys(one)),
    h("td", {}, h("button", { type: "button", class: "small danger quiet", onclick: () => askEndSession(one.ID, "End this session?") }, "End")))));

const fateOfKeys = (session) => (session.Behavior === "delete" ? "its keys are deleted" : "its keys are released");

function askEndSession(id, title) {
  question = {
    title,
    text: "It loses all its locks. If its behaviour is to delete, those keys are deleted. Its program may go on working until it notices.",
    action: "End the session",
    run: async () => {
      try {
        await send(`session/destroy/${part(id)}`, { method: "PUT" });
        done = "The session has ended.";
      } catch (error) {
        done = error.cause === 403 ? `The session goes on: ${error.message}` : `It is not known whether the session has ended: ${error.message}`;
      }
      renew();
      draw();
    },
  };
  draw();
}
