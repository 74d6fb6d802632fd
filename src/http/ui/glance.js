// The cluster at a glance: its size, its zones, how full it is, and its last backup.

/** These totals change slowly, and some are large, so the page asks for them rarely. */
const SLOWLY = { every: 120_000 };

function glancePanel() {
  const fleet = askFleet();
  // Every running agent is a node, so more agents than nodes show that the total is old.
  const isBehind = fleet.value?.Agents > answers.get("catalog/nodes")?.value?.length;
  const nodes = ask("catalog/nodes", { ...SLOWLY, isState: true, since: isBehind ? fleet.at : 0 });
  const services = ask("catalog/services", { ...SLOWLY, isState: true });
  const linked = ask("catalog/datacenters", SLOWLY).value;
  const limits = ask("operator/limits", SLOWLY).value;
  const backups = ask("operator/backups", SLOWLY);
  const total = (answer, one, page) => h("a", { href: links.page(page) }, count(Object.keys(answer.value).length, one), mayHide(answer) && " visible");
  return panel("Cluster", "", h("dl", { class: "pairs" },
    nodes.value && fact("Nodes", [total(nodes, "node", "nodes"), " ", zones(nodes.value)]),
    services.value && fact("Services", total(services, "service", "services")),
    linked && fact("Datacenters", linked.join(", ")),
    limits?.Quota > 0 && fact("State", h("a", { href: links.page("server-status") }, `${size(limits.Bytes)} of ${size(limits.Quota)}`)),
    backups.value && fact("Last backup", lastBackup(backups))),
  services.value && (services.error || nodes.error
    ? trouble(nodes, services)
    : h("p", { key: "age", class: "faint" }, "Counted ", age(0, Math.min(nodes.at || Infinity, services.at)), " ago.")));
}

/** How many nodes each zone has. Nothing, if no node knows its zone. */
function zones(nodes) {
  const all = Map.groupBy(nodes, zoneOf);
  if (all.size === 1 && all.has("")) return null;
  return tags([...all].sort(([a], [b]) => order(a, b)).map(([zone, own]) => `${zone || "no zone"}: ${own.length}`));
}

function lastBackup({ value: { Destinations: all, IntervalSeconds: interval }, at }) {
  if (!all.length) return state("idle", "none is scheduled");
  return all.map((one) => h("div", { key: one.URL }, backupState(one, interval),
    one.Verified && [" ", age(one.Verified.AgeSeconds, at), " ago"], all.length > 1 && ` at ${one.URL}`));
}
