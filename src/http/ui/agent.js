// The first page: whether this agent serves, and if not why, who is missing and what comes next. Then
// the servers, because the next question is whether one more may be stopped.

pages.agent = () => ({
  title: "This agent",
  body: why.value?.Ready
    ? [verdict(), findings(), fleetPanel(), h("div", { key: "cluster", class: "two" }, healthPanel(), glancePanel()), serversPanel("Servers", false), sources()]
    : isOutage()
      ? [verdict(), findings(), serversPanel("Servers", true), sources()]
      : [verdict(), findings(), why.value?.Line !== "" && founding(why.value?.Founding), sources(), serversPanel("Servers", Boolean(why.value))],
});

function verdict() {
  const told = why.value;
  if (lost) {
    return h("section", { key: "verdict", class: "verdict bad" },
      h("p", { key: "code", class: "code" }, agentState(), h("span", { class: "faint" }, "for ", age(0, lost))),
      h("p", { key: "line", class: "line" }, "The agent is not responding. This page retries automatically.", told && " Below is what it said last."));
  }
  if (!told) return h("section", { key: "verdict", class: "verdict idle" }, h("p", { class: "line" }, "Asking the agent."));
  const kind = severity();
  // Without the right to read this agent, the line is empty.
  const line = told.Line || told.Meaning;
  const missing = withoutLookups(told.Missing);
  return h("section", { key: "verdict", class: `verdict ${kind}` },
    h("p", { key: "code", class: "code" }, state(kind, told.Code), h("span", { class: "faint" }, "for ", age(told.SinceSeconds, why.at))),
    h("p", { key: "line", class: "line" }, prose(line)),
    missing.length > 0 && h("dl", { key: "missing", class: "pairs" }, h("dt", {}, "Missing"), h("dd", {}, names(missing))),
    !told.Ready && h("dl", { key: "advice", class: "pairs" }, h("dt", {}, "What to do"), h("dd", {}, prose(told.Advice))));
}

/** A cloud lookup that fails is listed among the servers that do not answer, but it is not a server. */
const withoutLookups = (list) => (list ?? []).filter((name) => !name.includes("provider="));

/** The findings that `quorate status` prints. The first of an agent that is not ready is its verdict. */
function otherFindings() {
  const own = why.value?.Findings ?? [];
  if (!isLed()) return own.slice(1);
  const fleet = askFleet();
  // The reports include the leader's, unless it is hidden from this token.
  if (!fleet.error && !fleet.isFiltered) return own;
  const shown = [...own, ...fleet.value?.Warnings ?? []];
  const ofLeader = ask("operator/warnings", { every: 2 * CALM, isOptional: true }).value ?? [];
  const others = ofLeader.filter((warning) => !shown.some((finding) => finding.Code === warning.Code));
  return [...own, ...others.map((warning) => ({ ...warning, Code: `${warning.Code} (on the leader)` }))];
}

const findings = () => otherFindings().map((finding, at) =>
  h("section", { key: `finding ${at}`, class: "verdict warn" },
    h("p", {}, finding.Result === "unknown" ? state("idle", `${finding.Check} unknown`) : state("warn", finding.Code),
      finding.Line && [": ", prose(finding.Line)]),
    // Without the right to read this agent, the advice only says how a command gets that right.
    why.value.Line !== "" && finding.Advice && h("p", { class: "faint" }, "To do: ", prose(finding.Advice))));

/** How much is failing in the cluster. */
function healthPanel() {
  const answer = askFailing();
  const all = answer.value ?? [];
  // A failing check of a node makes all services there unhealthy, so the checks alone do not tell how many.
  const unhealthy = (all.length ? ask("internal/ui/services", { every: 60_000, isState: true }).value ?? [] : []).filter((service) => worst(service) !== "passing");
  const critical = all.filter((check) => check.Status === "critical").length;
  const counts = [
    ["bad", all.filter((check) => check.CheckID === "serfHealth").length, "failed node", `${links.page("nodes")}?status=failed`],
    ["bad", critical, "critical check", links.page("checks")],
    ["warn", all.length - critical, "check with a warning", links.page("checks"), "checks with a warning"],
    [critical ? "bad" : "warn", unhealthy.length, "unhealthy service", links.page("services")],
  ].filter(([, number]) => number > 0);
  return panel("Health", FAILING, trouble(answer),
    answer.value && h("p", { key: "counts", class: "tools" }, counts.length
      ? counts.map(([kind, number, one, href, many]) => h("a", { href }, state(kind, count(number, one, many))))
      : mayHide(answer) ? state("idle", "No failing check is visible.") : state("good", "Every check passes.")),
    failingChecks(all));
}

/** As many as fit beside the panel of the cluster. */
const FAILING_NAMED = 5;

function failingChecks(all) {
  // "critical" sorts before "warning".
  const worstFirst = all.toSorted((a, b) => order(a.Status, b.Status));
  return [
    worstFirst.slice(0, FAILING_NAMED).map((check) => h("p", { key: `${check.Node} ${check.CheckID}`, class: "error" },
      state(CHECK_KINDS[check.Status] ?? "idle", check.Status), " ", h("b", {}, check.Name || check.CheckID),
      check.ServiceName && [" of ", h("a", { href: links.page("services", check.ServiceName) }, check.ServiceName)],
      " on ", h("a", { href: links.page("nodes", check.Node) }, check.Node))),
    all.length > FAILING_NAMED && h("p", { key: "more" }, h("a", { href: links.page("checks") }, `and ${all.length - FAILING_NAMED} more`)),
  ];
}

/** The agent's own sentences, which put names of settings and commands between backticks. */
const prose = (text) => text.split("`").map((one, at) => (at % 2 ? h("code", {}, one) : one));

const names = (list) => h("ul", { class: "names" }, list.map((name) => h("li", {}, name)));

/** Who is here of how many, as places that are taken or free. */
function founding(told) {
  if (!told) return null;
  const { Expect: expect, Here: all, Proposer: proposer, Cluster: cluster } = told;
  const silent = withoutLookups(told.Silent);
  const free = Math.max(0, Math.min(expect ?? 0, 9) - all.length);
  return panel("Bootstrap", "agent/why",
    expect
      ? h("p", {}, h("b", {}, `${all.length} of ${expect}`), " servers are here.")
      : h("p", {}, "This server has no bootstrap_expect; it waits to be added to a cluster."),
    h("ul", { class: "places" },
      all.map((name) => h("li", { class: "taken" }, name)),
      Array.from({ length: free }, () => h("li", {}, "missing"))),
    (proposer || silent.length > 0 || cluster) && h("dl", { class: "pairs" },
      proposer && [h("dt", {}, "Started by"), h("dd", {}, proposer)],
      silent.length > 0 && [h("dt", {}, "Has not agreed"), h("dd", {}, names(silent))],
      cluster && [h("dt", {}, "Cluster"), h("dd", {}, cluster)]));
}

function sources() {
  const list = why.value?.Sources ?? [];
  if (!list.length) return null;
  const rows = list.map((source) => h("tr", { key: source.Source },
    h("th", { scope: "row", class: "wide" }, source.Source),
    h("td", { class: "some" }, lost ? "not known" : doing(source)),
    h("td", { class: "some" }, found(source.Found)),
    h("td", { class: "wide" }, failure(source))));
  const all = table("Sources of addresses", ["Source", "Now", "Last answer", "Last error"], rows);
  // Once the agent serves, how it found the others is of little interest.
  return panel("Auto-join", "agent/why", isLed() ? h("details", {}, h("summary", {}, count(list.length, "source of addresses", "sources of addresses")), all) : all);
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
  // An error of the past, or the agent's own address in its list, is no cause for alarm.
  const isPast = isLed() || (source.Code === "only-self" && why.value.Code !== "only-self");
  const look = isPast ? "error faint" : "error";
  return [
    source.Code && h("p", { key: "code" }, state(isPast ? "idle" : "warn", source.Code), source.FailedSecondsAgo !== null && [" ", age(source.FailedSecondsAgo, why.at), " ago"]),
    source.Error && h("p", { key: "error", class: look }, source.Error),
    source.Refused.map((refused) => h("p", { key: refused.Address, class: look },
      h("b", {}, refused.Address), " refused: ", refused.Code, !source.Error.includes(refused.Error) && `, ${refused.Error}`)),
  ];
};
