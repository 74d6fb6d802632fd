// The warnings that the agents have reported to the leader. Any client can write a report, so its
// text is quoted as that node's words, and is never formatted like the page's own advice.

const fleetPath = (node) => (node ? `operator/fleet?node=${part(node)}` : "operator/fleet");

function askFleet(node) {
  // Only a leader has the reports, and a request would wait for one.
  if (!isLed()) return { ...NONE, error: why.value ? "this agent is not ready, so it cannot ask the leader." : "" };
  const answer = ask(fleetPath(node), { every: 2 * CALM, isOptional: true });
  return { ...answer, isFiltered: !node && Boolean(answer.value?.Filtered) };
}

/** The warnings of all agents, or of one node. */
function fleetPanel(node) {
  const answer = askFleet(node);
  const fleet = answer.value;
  return panel(node ? "Warnings" : "Warnings of all agents", fleetPath(node), trouble(answer), fleet && [
    h("p", { key: "summary", class: "tools" }, fleetSummary(answer, node),
      !node && h("span", {}, tags(Object.entries(fleet.Versions).map(([version, number]) => `version ${version || "unknown"}: ${count(number, "agent")}`)))),
    fleet.Warnings.map((warning) => fleetReport("warn", warning, node)),
    fleet.Notes?.map((note) => fleetReport("idle", note, node)),
    fleet.Unknown.Count > 0 && h("p", { key: "unknown", class: "report" }, state("idle", "Unknown"),
      ": there is no report from ", node ? "this node" : someNodes(fleet.Unknown), "."),
  ]);
}

function fleetReport(kind, group, node) {
  return h("div", { class: "report" },
    h("p", {}, state(kind, group.Code), !node && [" on ", someNodes(group)]),
    (group.Message || group.Hint) && [
      h("p", { class: "faint" }, h("bdi", {}, group.Nodes[0]), " says:"),
      h("blockquote", {}, [group.Message, group.Hint].map((text) => text && h("p", {}, text))),
    ]);
}

/** Green needs a current and complete answer, in which every agent has reported. */
function fleetSummary(answer, node) {
  const { Agents: agents, Unknown: unknown, Warnings: warnings } = answer.value;
  if (!agents) return state("idle", node ? "No running agent of this name is visible." : "No agent is visible.");
  // This agent knows its own warnings before the leader has its report.
  const isOwn = !isRemote() && (!node || node === answers.get("agent/self")?.value?.Config.NodeName);
  const isBehind = lost || (isOwn && why.value.Findings?.length);
  if (warnings.length || unknown.Count || answer.error || answer.isFiltered || isBehind) return !node && tally(count(agents, "agent"), answer);
  return state("good", node ? "This node reports no warning." : `${count(agents, "agent reports", "agents report")} no warning.`);
}

const someNodes = ({ Count: all, Nodes: named }) => [
  `${count(all, "node")}: `,
  named.map((name, at) => [at > 0 && ", ", h("a", { href: links.page("nodes", name) }, name)]),
  all > named.length && ` and ${(all - named.length).toLocaleString("en")} more`,
];
