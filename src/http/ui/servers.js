// The servers, as gossip sees them and as raft counts them, side by side: what one of the two does not
// know is mostly what is wrong.

pages.servers = () => ({ title: "Servers", body: [isRemote() ? remoteServers() : serversPanel("Gossip and Raft", true), backupsPanel(), limitsPanel()] });

/** How old the last verified backup is, at each destination. */
function backupsPanel() {
  const backups = ask("operator/backups", { every: 2 * CALM });
  const { IntervalSeconds, Destinations = [] } = backups.value ?? {};
  return panel("Backups", "operator/backups", trouble(backups),
    backups.value && Destinations.length === 0 && h("p", { key: "none", class: "summary" }, state("idle", "No scheduled backups."),
      " Set ", h("code", {}, "backup.url"), " on the servers."),
    Destinations.length > 0 && table("Scheduled backups", ["Destination", "State", "Age", "Size"], Destinations.map((one) =>
      h("tr", { key: one.URL }, h("th", { scope: "row" }, one.URL),
        h("td", { class: "wide" }, backupState(one, IntervalSeconds), one.Error && h("p", { key: "error", class: "error" }, one.Error)),
        h("td", { class: "number" }, one.Verified ? span(one.Verified.AgeSeconds) : ""),
        h("td", { class: "number" }, one.Verified ? size(one.Verified.Bytes) : "")))));
}

function backupState({ Verified: verified, Error: error }, interval) {
  if (error) return state("bad", "failing");
  if (!verified) return state("idle", "none verified yet");
  return verified.AgeSeconds > 2 * interval + 60 ? state("warn", "overdue") : state("good", "verified");
}

/** How full the state is, and who uses the servers most. */
function limitsPanel() {
  const limits = ask("operator/limits", { every: 2 * CALM });
  const { Bytes, Quota, Parts = [], Prefixes = [], Additions = [], Callers = [] } = limits.value ?? {};
  const isFull = Parts.some((part) => part.Bytes >= part.Limit * 0.75);
  const numbers = (...all) => all.map((one) => h("td", { class: "number" }, one.toLocaleString("en")));
  return panel("Quota and callers", "operator/limits", trouble(limits),
    Quota > 0 && h("p", { key: "size", class: "summary" }, isFull ? state("warn", "Nearly full.") : state("good", "Within the quota."),
      ` The state takes ${size(Bytes)} of ${size(Quota)}.`),
    Prefixes.length > 0 && table("Largest prefixes", ["Prefix", "Keys", "Size"], Prefixes.map((one, at) =>
      h("tr", { key: at }, h("th", { scope: "row" }, one.Prefix), ...numbers(one.Keys, size(one.Bytes))))),
    Additions.length > 0 && table("Top writers", ["Token", "Node", "Category", "Added lately"], Additions.map((one, at) =>
      h("tr", { key: at }, h("th", { scope: "row" }, tokenName(one.AccessorID)), h("td", {}, one.Node), h("td", {}, one.Part),
        ...numbers(size(one.Bytes))))),
    Callers.length > 0 && table("Busiest callers", ["Token", "Node", "Requests", "Refused", "Written", "Read"], Callers.map((one, at) =>
      h("tr", { key: at }, h("th", { scope: "row" }, tokenName(one.AccessorID)), h("td", {}, one.Node),
        ...numbers(one.Requests, one.Refused, size(one.BytesWritten), size(one.BytesRead))))));
}

/** A token by its description, if the reader may see that. Descriptions hardly change. */
function tokenName(accessor) {
  if (!accessor) return "none";
  const read = (text) => JSON.parse(text)?.Description ?? "";
  const description = token && ask(`acl/token/${part(accessor)}`, { read, every: Infinity, isOptional: true }).value;
  // The commands that limit a token take its whole accessor.
  return description ? [description, h("div", { class: "id faint" }, accessor)] : accessor;
}

/** The servers of another datacenter, as its leader sees them. */
function remoteServers() {
  const health = ask("operator/autopilot/state");
  const rows = Object.values(health.value?.Servers ?? {});
  const ofCloud = addCloud(rows, (server) => server.Name);
  return panel("Raft", "operator/autopilot/state", trouble(health),
    health.value && table("Servers of this datacenter", ["Name", "Role", "State", "Last contact", "Address", ...ofCloud.map((column) => column.name)],
      rows.map((server) => h("tr", { key: server.ID },
        h("th", { scope: "row" }, server.Name),
        h("td", {}, server.Status),
        h("td", {}, server.Healthy ? state("good", "healthy") : state("warn", "not healthy")),
        h("td", { class: "number" }, rounded(server.LastContact)),
        h("td", {}, server.Address),
        ...cloudCells(server, ofCloud)))));
}

const ALIVE = 1;
const GOSSIP = { 1: "alive", 2: "leaving", 3: "left", 4: "failed" };

function serversPanel(title, hasReasons) {
  const members = askMembers("Tags.role == consul");
  const peers = ask("operator/raft/configuration?stale");
  // Only a leader knows the servers' health. What it said before an outage is no longer true.
  const health = isOutage() ? NONE : ask("operator/autopilot/state");
  const words = hasReasons ? ask("operator/why") : NONE;
  const rows = joined(members.value ?? [], peers.value?.Servers ?? [], Object.values(health.value?.Servers ?? {}), words.value ?? []);
  // A voter whose node is hidden must not look like one that is gone.
  for (const row of rows) row.isHidden = !row.member && (!members.value || mayHide(members));
  const ofCloud = addCloud(rows, (row) => row.member?.Name ?? row.peer.Node);
  const last = Math.max(0, ...rows.map((row) => row.health?.LastIndex ?? 0));
  return panel(title, "operator/autopilot/state",
    summary(rows, peers, health),
    trouble(members, peers),
    rows.length > 0 && table("Servers of this cluster", ["Name", "Voter", "Gossip", "State", "Last contact", "Behind by", "Address", "Version", ...ofCloud.map((column) => column.name)],
      rows.map((row) => serverRow(row, last, peers.value?.Servers, ofCloud))));
}

/** Adds to each server's row what the cloud says about it, and returns the columns for that. */
function addCloud(rows, nameOf) {
  if (!rows.length) return [];
  const ofServers = rows.map((row) => `Node == ${JSON.stringify(nameOf(row))}`).join(" or ");
  const entries = ask(`catalog/nodes?filter=${part(ofServers)}`, { ...SLOWLY, isState: true, isOptional: true }).value ?? [];
  // Only a machine in a cloud gets notices.
  const failing = entries.some((entry) => cloudOf(entry).instance) ? askFailing().value ?? [] : [];
  for (const row of rows) {
    const isOwn = (item) => item.Node === nameOf(row);
    row.cloud = cloudOf(entries.find(isOwn), failing.filter(isOwn));
  }
  return cloudColumns(rows);
}

function joined(members, peers, health, words) {
  const rows = new Map();
  const row = (id) => rows.get(id) ?? rows.set(id, { id }).get(id);
  for (const member of members) row(member.Tags.id).member = member;
  for (const peer of peers) row(peer.ID).peer = peer;
  for (const one of health) if (rows.has(one.ID)) row(one.ID).health = one;
  for (const word of words) if (rows.has(word.ID)) row(word.ID).word = word;
  const name = (one) => one.member?.Name ?? one.peer.Node;
  return [...rows.values()].sort((a, b) => order(name(a), name(b)) || order(a.id, b.id));
}

/** How many may still fail: the first thing that is asked before one is stopped. */
function summary(rows, peers, health) {
  const voters = rows.filter((row) => row.peer?.Voter);
  if (!peers.value || !voters.length || voters.some((row) => row.isHidden)) return null;
  const alive = voters.filter((row) => row.member?.Status === ALIVE).length;
  const majority = Math.floor(voters.length / 2) + 1;
  const spare = health.value && !health.error ? Math.min(health.value.FailureTolerance, alive - majority) : alive - majority;
  const missing = voters.length - alive;
  const here = missing ? `${alive} of ${voters.length} voters are here.` : `${count(voters.length, "voter")}, all here.`;
  // Gossip may list voters that the others cannot use.
  if (isOutage() && spare >= 0) return h("p", { key: "summary", class: "summary" }, state("bad", here), " Still, this agent cannot serve.");
  const text = spare > 0
    ? `${spare} more may fail, and the cluster still serves.`
    : spare === 0 ? "No other may fail: the cluster would stop serving." : `${count(-spare, "more voter")} must come back before the cluster serves again.`;
  return h("p", { key: "summary", class: "summary" }, spare < 0
    ? h("span", { class: "state bad" }, state("bad", here), " ", text)
    : [state(spare > 0 && !missing ? "good" : "warn", here), " ", text]);
}

/** `peers` is undefined if the reader may not see them, or they have not come yet. */
function serverRow(row, last, peers, ofCloud) {
  const { member, peer, health, word } = row;
  const gossip = member ? GOSSIP[member.Status] ?? "not known" : "not known";
  const said = judge(row, peers?.length > 0);
  const behind = !health || health.LastIndex === 0 ? "not known" : count(last - health.LastIndex, "entry", "entries");
  const address = member ? withPort(member.Addr, member.Tags.port) : peer.Address;
  return h("tr", { key: row.id, class: said.kind },
    h("th", { scope: "row" }, member ? h("a", { href: links.page("nodes", member.Name) }, member.Name) : peer.Node,
      peer?.Leader && h("span", { class: "badge" }, "leader")),
    h("td", {}, peer ? (peer.Voter ? "yes" : "non-voter") : peers ? "no" : "not known"),
    h("td", {}, gossip),
    h("td", { class: "wide" }, state(said.kind, said.text),
      said.more && h("p", { key: "more", class: "error" }, said.more),
      word?.Code && word.Code !== "ready" && h("p", { key: "word", class: "error" }, h("b", {}, word.Code),
        // The first page has this agent's reason as its headline already.
        word.Line && !(here.page === "agent" && word.Code === why.value?.Code) && [": ", prose(word.Line)]),
      word?.Error && member?.Status === ALIVE && h("p", { key: "silent", class: "error" }, "No status from it: ", word.Error),
      said.command && command(said.command)),
    h("td", { class: "number" }, peer?.Leader ? "–" : health ? rounded(health.LastContact) : "not known"),
    h("td", { class: "number" }, peer ? behind : ""),
    h("td", {}, address),
    h("td", {}, member?.Tags.build?.split(":").pop() ?? ""),
    ...cloudCells(row, ofCloud));
}

/** What the two pictures of one server come to. */
function judge({ member, peer, health, id, isHidden }, isKnown) {
  if (isHidden) return { kind: "idle", text: "not visible" };
  const isAlive = member?.Status === ALIVE;
  if (!peer) {
    if (!isKnown) return { kind: "idle", text: isAlive ? "here" : "gone" };
    return isAlive ? { kind: "idle", text: "not yet a Raft peer" } : { kind: "idle", text: "gone, not a voter" };
  }
  if (!member) {
    return { kind: "bad", text: "unknown voter", more: "No member has this id. If it is gone for good, remove it:", command: `quorate operator raft remove-peer -id=${id}` };
  }
  if (!isAlive) return peer.Voter ? { kind: "bad", text: "voter is down" } : { kind: "warn", text: "non-voter is down" };
  const now = withPort(member.Addr, member.Tags.port);
  if (now !== peer.Address) {
    return { kind: "warn", text: "moved", more: `Raft still looks for it at ${peer.Address}. That passes within seconds; if not, see its log.` };
  }
  if (!health) return { kind: "idle", text: "here" };
  return health.Healthy ? { kind: "good", text: "healthy" } : { kind: "warn", text: "not healthy" };
}
