// The first page: whether this agent serves, and if not why, who is missing and what comes next. Then
// the servers, because the next question is whether one more may be stopped.

pages.agent = () => ({
  title: "This agent",
  body: why.value?.Ready
    ? [verdict(), serversPanel(), sources()]
    : [verdict(), founding(why.value?.Founding), sources(), serversPanel()],
});

function verdict() {
  const told = why.value;
  if (!told) {
    return h("section", { key: "verdict", class: "verdict idle" },
      h("p", { class: "line" }, lost ? "The agent is not responding. This page retries automatically." : "Asking the agent."));
  }
  const kind = told.Ready ? "good" : PASSES.has(told.Code) ? "idle" : "warn";
  return h("section", { key: "verdict", class: `verdict ${kind}` },
    h("p", { key: "code", class: "code" }, state(kind, told.Code), h("span", { class: "faint" }, "for ", age(told.SinceSeconds, why.at))),
    h("p", { key: "line", class: "line" }, told.Line),
    !told.Ready && told.Meaning !== told.Line && h("p", { key: "meaning", class: "faint" }, prose(told.Meaning)),
    told.Missing.length > 0 && h("dl", { key: "missing", class: "pairs" }, h("dt", {}, "Missing"), h("dd", {}, names(told.Missing))),
    !told.Ready && h("dl", { key: "advice", class: "pairs" }, h("dt", {}, "What to do"), h("dd", {}, prose(told.Advice))));
}

/** The agent's own sentences, which put names of settings and commands between backticks. */
const prose = (text) => text.split("`").map((one, at) => (at % 2 ? h("code", {}, one) : one));

const names = (list) => h("ul", { class: "names" }, list.map((name) => h("li", {}, name)));

/** Who is here of how many, as places that are taken or free. */
function founding(told) {
  if (!told) return null;
  const { Expect: expect, Here: all, Silent: silent, Proposer: proposer, Cluster: cluster } = told;
  const free = Math.max(0, Math.min(expect ?? 0, 9) - all.length);
  return panel("Bootstrap", "agent/why",
    expect
      ? h("p", {}, h("b", {}, `${all.length} of ${expect}`), " servers are here.")
      : h("p", {}, "This server has no bootstrap_expect; it waits to be added to a cluster."),
    h("ul", { class: "places" },
      all.map((name) => h("li", { class: "taken" }, name)),
      Array.from({ length: free }, () => h("li", {}, "missing"))),
    (proposer || silent.length > 0 || cluster) && h("dl", { class: "pairs" },
      proposer && [h("dt", {}, "Proposer"), h("dd", {}, proposer)],
      silent.length > 0 && [h("dt", {}, "Has not agreed"), h("dd", {}, names(silent))],
      cluster && [h("dt", {}, "Cluster"), h("dd", {}, cluster)]));
}

function sources() {
  const list = why.value?.Sources ?? [];
  if (!list.length) return null;
  const rows = list.map((source) => h("tr", { key: source.Source },
    h("th", { scope: "row", class: "wide" }, source.Source),
    h("td", { class: "some" }, doing(source)),
    h("td", { class: "some" }, found(source.Found)),
    h("td", { class: "wide" }, failure(source))));
  return panel("Join sources", "agent/why", table("Sources of addresses", ["Source", "Now", "Last answer", "Last error"], rows));
}

const DOING = {
  resolving: "looking up",
  joining: "joining",
  waiting: "waiting",
  resting: "idle",
  ended: "not tried again",
};

const doing = (source) => [
  DOING[source.Doing] ?? source.Doing,
  source.Attempt > 1 && `, attempt ${source.Attempt}`,
  source.BusySeconds !== null && source.BusySeconds > 1 && [" for ", age(source.BusySeconds, why.at)],
  source.NextAttemptSeconds !== null && ["; next attempt ", until(source.NextAttemptSeconds, why.at)],
];

function found(answer) {
  if (!answer) return "none yet";
  const { Count: all, Addresses: list, Gaps: gaps } = answer;
  const title = [count(all, "address", "addresses"), !answer.Complete && ", not complete", ", ", age(answer.SecondsAgo, why.at), " ago"];
  if (!all && !gaps.length) return title;
  return h("details", {}, h("summary", {}, title),
    names(list), all > list.length && h("p", { class: "faint" }, `and ${all - list.length} more`),
    gaps.map((gap) => h("p", {}, `${gap.Part} could not be read: ${gap.Error}`)));
}

const failure = (source) => {
  if (!source.Code && !source.Refused.length) return "";
  return [
    source.Code && h("p", { key: "code" }, state("warn", source.Code), source.FailedSecondsAgo !== null && [" ", age(source.FailedSecondsAgo, why.at), " ago"]),
    source.Error && h("p", { key: "error", class: "error" }, source.Error),
    source.Refused.map((refused) => h("p", { key: refused.Address, class: "error" },
      h("b", {}, refused.Address), " refused: ", refused.Code, !source.Error.includes(refused.Error) && `, ${refused.Error}`)),
  ];
};
