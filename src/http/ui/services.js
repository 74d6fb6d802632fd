// The services and their health, failing ones first.

const CHECK_KINDS = { passing: "good", warning: "warn", critical: "bad", maintenance: "warn" };
const SERVICES_MOST = 2_000;

const SERVICE_RANKS = {
  first: (service) => -service.ChecksCritical * 1e6 - service.ChecksWarning,
  name: (service) => service.Name,
  instances: (service) => service.InstanceCount,
};

const FAILING = `health/state/any?filter=${part("Status != passing")}`;
const askFailing = () => askState(FAILING);

const worst = (service) => (service.ChecksCritical ? "critical" : service.ChecksWarning ? "warning" : "passing");

pages.services = () => {
  const answer = askState("internal/ui/services");
  const all = answer.value ?? [];
  const text = query("filter").toLowerCase();
  const wanted = query("status");
  const kept = ordered(all, (service) => service.Name, SERVICE_RANKS).filter((service) => (!wanted || worst(service) === wanted)
    && (!text || `${service.Name} ${(service.Tags ?? []).join(" ")}`.toLowerCase().includes(text)));
  const failing = all.filter((service) => worst(service) !== "passing").length;
  return {
    title: "Services",
    body: panel("All services", "internal/ui/services",
      h("p", { key: "checks" }, failing ? [state("bad", `${count(failing, "unhealthy service")}.`), " "] : null, h("a", { href: links.page("checks") }, "Failing checks")),
      h("div", { key: "tools", class: "tools" }, search("Filter"),
        choice("Health", "status", [["", "any"], ["critical", "critical"], ["warning", "warning"], ["passing", "passing"]]),
        answer.value && tally(count(kept.length, "service"), answer)),
      trouble(answer),
      answer.value && !all.length && !mayHide(answer) && h("p", { key: "none", class: "faint" }, "No service is registered."),
      all.length > 0 && table("Services", [{ name: "Name", sort: "name" }, "Health", { name: "Instances", sort: "instances" }, "Instances by health", "Tags"],
        cut(kept, SERVICES_MOST, 5, serviceRow))),
  };
};

const serviceRow = (service) => h("tr", { key: service.Name },
  h("th", { scope: "row" }, h("a", { href: links.page("services", service.Name) }, service.Name)),
  h("td", {}, state(CHECK_KINDS[worst(service)], worst(service))),
  h("td", { class: "number" }, service.InstanceCount),
  h("td", {}, [["passing", service.ChecksPassing], ["warning", service.ChecksWarning], ["critical", service.ChecksCritical]]
    .filter(([, number]) => number).map(([word, number]) => `${number} ${word}`).join(", ")),
  h("td", {}, tags(service.Tags)));

pages.service = ({ name, instance }) => {
  const answer = askState(`health/service/${part(name)}`);
  const worstOf = (one) => ["critical", "warning"].find((status) => one.Checks.some((check) => check.Status === status)) ?? "passing";
  const { critical = [], warning = [], passing = [] } = Object.groupBy(answer.value ?? [], worstOf);
  const all = [...critical, ...warning, ...passing];
  const checks = all.flatMap((one) => one.Checks);
  const failing = checks.filter((check) => check.Status !== "passing");
  return {
    title: name,
    body: [
      all.length > 0 && h("p", { key: "summary", class: "summary" },
        state(critical.length ? "bad" : warning.length ? "warn" : "good", `${passing.length.toLocaleString("en")} of ${count(all.length, "instance")} passing`)),
      failing.length > 0 && panel("Failing checks", "", checksTable(failing, "")),
      panel("Instances", `health/service/${part(name)}`,
        trouble(answer),
        answer.value && !all.length && !mayHide(answer) && h("p", { key: "none" }, "No instance of this service is registered."),
        all.length > 0 && table("Instances", ["Instance", "Health", "Node", "Address", "Tags", "Metadata"], cut(all, SERVICES_MOST, 6, (one) =>
          h("tr", { key: `${one.Node.Node} ${one.Service.ID}`, "aria-current": one.Service.ID === instance ? "true" : null },
            h("th", { scope: "row" }, one.Service.ID),
            h("td", {}, state(CHECK_KINDS[worstOf(one)], worstOf(one))),
            h("td", {}, h("a", { href: links.page("nodes", one.Node.Node) }, one.Node.Node)),
            h("td", {}, serviceAddress(one.Service, one.Node)),
            h("td", {}, tags(one.Service.Tags)),
            h("td", {}, Object.entries(one.Service.Meta ?? {}).map(([key, value]) => h("span", { class: "tag" }, `${key}=${value}`))))))),
      all.length > 0 && panel("Passing checks", "", checksTable(checks.filter((check) => check.Status === "passing"), "None.")),
    ],
  };
};

pages.checks = () => {
  const [critical, warning] = ["critical", "warning"].map((status) => askState(`health/state/${status}`));
  const all = [...(critical.value ?? []), ...(warning.value ?? [])];
  return {
    title: "Failing checks",
    body: panel("Checks that do not pass", "health/state/critical", trouble(critical, warning),
      checksTable(all, critical.value && warning.value && !mayHide(critical, warning) ? "Every check passes." : "")),
  };
};

/** Checks with what they said last. A check of a whole node has no service. */
function checksTable(checks, none) {
  const once = [...new Map(checks.map((check) => [`${check.Node} ${check.CheckID}`, check])).entries()];
  if (!once.length) return none && h("p", { key: "none", class: "faint" }, none);
  const rank = { critical: 0, warning: 1 };
  once.sort(([a, one], [b, other]) => (rank[one.Status] ?? 2) - (rank[other.Status] ?? 2) || order(a, b));
  return [table("Checks", ["Check", "Status", "Node", "Service", "Output"], cut(once, SERVICES_MOST, 5, ([key, check]) => h("tr", { key },
    h("th", { scope: "row" }, check.Name || check.CheckID),
    h("td", {}, state(CHECK_KINDS[check.Status] ?? "idle", check.Status)),
    h("td", {}, h("a", { href: links.page("nodes", check.Node) }, check.Node)),
    h("td", { class: "name" }, check.ServiceName && h("a", { href: links.page("services", check.ServiceName) }, check.ServiceName)),
    h("td", { class: "output" }, folded(check.Output), check.Notes && h("p", { class: "faint" }, "Notes: ", check.Notes))))),
  h("p", { key: "delay", class: "faint apart" }, "While a check keeps its status, its output here may be minutes old (", h("code", {}, "check_update_interval"), ").")];
}

/** A long text shows its beginning until it is opened. */
function folded(text) {
  const whole = text.trimEnd();
  const start = whole.split("\n", 3).join("\n").slice(0, 200);
  return start === whole ? whole : h("details", {}, h("summary", {}, `${start.split("\n")[0]} …`), whole);
}
