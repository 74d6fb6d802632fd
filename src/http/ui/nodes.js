// The machines: as gossip sees them, and as the catalog lists them.

const NODES_MOST = 2_000;

const NODE_RANKS = {
  first: (node) => `${urgency(node)} ${node.name}`,
  zone: (node) => node.cloud.zone,
  state: (node) => node.state,
  role: (node) => node.role,
  version: (node) => node.build,
};

/** `ordered` keeps one order for each object of ranks. This one serves until the catalog and the leader have answered. */
const EARLY_NODE_RANKS = { ...NODE_RANKS };

function urgency(node) {
  if (node.state === "failed") return 0;
  if (node.failing.some((check) => check.Status === "critical")) return 1;
  return node.failing.length || node.warnings.length ? 2 : 3;
}

/** This agent's gossip says nothing about another datacenter. */
const askMembers = (filter) => (isRemote() ? { ...NONE, value: [] } : ask(filter ? `agent/members?filter=${part(filter)}` : "agent/members"));

pages.nodes = () => {
  const members = askMembers();
  const entries = askState("catalog/nodes");
  const failing = askFailing();
  const fleet = askFleet();
  const warnings = fleet.value?.Warnings ?? [];
  const checks = failing.value && Map.groupBy(failing.value, (check) => check.Node);
  // The first rows fix the order, and only gossip knows which nodes have failed.
  const all = members.value || members.error ? nodesOf(members.value ?? [], entries.value, checks, warnings) : [];
  const text = query("filter").toLowerCase();
  const wanted = query("status");
  // Scaling groups leave many members behind, so those are shown only when asked for.
  const isWanted = (node) => (wanted ? [node.state, "any"].includes(wanted) : text || node.state !== "left");
  const kept = ordered(all, (node) => node.id, checks && entries.value && (fleet.value || fleet.error) ? NODE_RANKS : EARLY_NODE_RANKS)
    .filter((node) => isWanted(node) && (!text || node.text.includes(text)));
  const ofCloud = cloudColumns(all);
  const columns = [{ name: "Name", sort: "name" }, "Address", "Checks", ...ofCloud];
  if (!isRemote()) columns.splice(1, 1, { name: "State", sort: "state" }, { name: "Role", sort: "role" }, "Address", { name: "Version", sort: "version" }, "Catalog");
  return {
    title: "Nodes",
    body: panel("All nodes", isRemote() ? "catalog/nodes" : "agent/members",
      h("div", { key: "tools", class: "tools" }, search("Filter"),
        !isRemote() && choice("State", "status", [["", "all but left"], ["any", "any"], ["alive", "alive"], ["failed", "failed"], ["left", "left"], ["not in gossip", "not in gossip"]]),
        (members.value || entries.value) && tally(kept.length === all.length ? count(all.length, "node") : `${kept.length.toLocaleString("en")} of ${count(all.length, "node")}`, members, entries)),
      trouble(members, entries),
      // The leader names only a few nodes for each warning, so not every row can show it.
      warnings.filter((warning) => warning.Count > warning.Nodes.length).map((warning) =>
        h("p", { key: warning.Code, class: "error" }, state("warn", warning.Code), " on ", someNodes(warning))),
      table("Nodes", columns, cut(kept, NODES_MOST, columns.length, (node) => nodeRow(node, checks, mayHide(failing), ofCloud)))),
  };
};

const STATE_KINDS = { alive: "good", failed: "bad" };

const nodeRow = (node, checks, isPartial, ofCloud) => h("tr", { key: node.id },
  h("th", { scope: "row" }, h("a", { href: links.page("nodes", node.name) }, node.name),
    node.warnings.map((code) => h("div", {}, state("warn", code)))),
  ...(isRemote() ? [node.address] : [state(STATE_KINDS[node.state] ?? "idle", node.state), node.role, node.address, node.build, node.listed])
    .map((cell) => h("td", {}, cell)),
  h("td", {}, checks && node.listed === "listed" && failures(node.failing, isPartial)),
  ...cloudCells(node, ofCloud));

/** The worst status among the checks of a node that do not pass, and how many have it. */
function failures(checks, isPartial) {
  const critical = checks.filter((check) => check.Status === "critical").length;
  if (critical) return state("bad", `${critical} critical`);
  if (checks.length) return state("warn", `${checks.length} warning`);
  return isPartial ? "no failure visible" : "none failing";
}

/** Every node that gossip or the catalog knows. */
function nodesOf(members, entries, checks, warnings) {
  const byName = new Map((entries ?? []).map((entry) => [entry.Node, entry]));
  const listed = new Map(byName);
  const all = members.map((member) => {
    const isListed = listed.delete(member.Name);
    return {
      id: member.Name,
      name: member.Name,
      state: GOSSIP[member.Status] ?? "not known",
      role: member.Tags.role === "consul" ? "server" : "client",
      address: withPort(member.Addr, member.Port),
      build: member.Tags.build?.split(":").pop() ?? "",
      listed: entries ? (isListed ? "listed" : "not listed") : "",
    };
  });
  for (const entry of listed.values()) {
    all.push({ id: entry.Node, name: entry.Node, state: "not in gossip", role: "", address: entry.Address, build: "", listed: "listed" });
  }
  for (const node of all) {
    node.failing = checks?.get(node.name) ?? [];
    node.warnings = warnings.filter((warning) => warning.Nodes.includes(node.name)).map((warning) => warning.Code);
    node.cloud = cloudOf(byName.get(node.name), node.failing);
    node.text = [node.name, node.address, node.build, node.role, node.cloud.zone, node.cloud.instance].join(" ").toLowerCase();
  }
  return all;
}

pages.node = ({ name }) => {
  const members = askMembers(`Name == ${JSON.stringify(name)}`);
  const entry = askState(`internal/ui/node/${part(name)}`);
  const sessions = askState(`session/node/${part(name)}`).value;
  const member = members.value?.[0];
  const node = entry.value;
  const isAbsent = members.value && !member && node === null && !mayHide(members, entry);
  const none = mayHide(entry) ? "None visible." : "None.";
  return {
    title: name,
    body: [
      h("div", { key: "facts", class: "two" },
        panel("Node", `internal/ui/node/${part(name)}`,
          isAbsent && h("p", { key: "absent" }, "Neither gossip nor the catalog knows a node of this name."),
          !isAbsent && trouble(members, entry),
          h("dl", { key: "facts", class: "pairs" },
            member && [
              fact("State", state(STATE_KINDS[GOSSIP[member.Status]] ?? "idle", GOSSIP[member.Status] ?? "not known")),
              fact("Role", member.Tags.role === "consul" ? "server" : "client"),
              fact("Gossip", withPort(member.Addr, member.Port)),
              fact("Version", member.Tags.build?.split(":").pop() ?? ""),
              fact("Id", member.Tags.id ?? ""),
            ],
            node && [
              fact("Address", node.Address),
              Object.entries(node.TaggedAddresses ?? {}).filter(([, address]) => address !== node.Address).map(([kind, address]) => fact(kind, address)),
            ])),
        node && Object.keys(node.Meta ?? {}).length > 0 && panel("Metadata", "", h("dl", { class: "pairs" },
          Object.entries(node.Meta).map(([key, value]) => fact(key, value))))),
      (member || node) && fleetPanel(name),
      node && panel("Services", "", node.Services?.length
        ? table("Services", ["Service", "Id", "Address", "Tags"], node.Services.map((one) => h("tr", { key: one.ID },
          h("th", { scope: "row" }, h("a", { href: links.page("services", one.Service) }, one.Service)),
          h("td", {}, one.ID), h("td", {}, serviceAddress(one, node)), h("td", {}, tags(one.Tags)))))
        : h("p", { class: "faint" }, none)),
      node && panel("Checks", "", checksTable(node.Checks ?? [], none)),
      sessions?.length > 0 && panel("Sessions", "", sessionsTable(sessions)),
    ],
  };
};

const fact = (name, value) => [h("dt", {}, name), h("dd", {}, value)];
const tags = (list) => (list ?? []).map((tag) => h("span", { class: "tag" }, tag));

/** Where an instance listens: its address with the default port, and its named ports below that. */
const serviceAddress = (service, node) => [
  withPort(service.Address || node.Address, service.Port),
  service.Ports?.length > 0 && h("div", {}, tags(service.Ports.map((port) => `${port.Name}:${port.Port}`))),
];
