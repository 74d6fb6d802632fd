// What every page has: the bar, the menu, the state of the agent, and how one page follows another.

/** What the reader chose, kept in this browser. Some browsers keep nothing. */
const settings = { theme: "system", live: true };
try {
  Object.assign(settings, JSON.parse(localStorage.getItem("quorate") ?? "{}"));
} catch {
  // Then it lasts as long as the page.
}

function set(name, value) {
  settings[name] = value;
  try {
    localStorage.setItem("quorate", JSON.stringify(settings));
  } catch {
    // As above.
  }
  draw();
}

const pages = {};
let here = route(location);
/** Counts the pages that were opened. Each gets new fields, even at the same path, so that they match its address. */
let visit = 0;
/** A page with text that is not saved says so here. */
let isUnsaved = () => false;
/** What is asked before something is deleted; none while nothing is. */
let question = null;

const query = (name) => new URLSearchParams(location.search).get(name) ?? "";

/** Changes what a list shows, and keeps it in the address. */
function narrow(name, value) {
  const address = new URL(location.href);
  if (value) address.searchParams.set(name, value);
  else address.searchParams.delete(name);
  history.replaceState(null, "", address);
  draw();
}

const mayLeave = () => !isUnsaved() || confirm("What you typed is not saved. Leave it?");

function go(href) {
  if (!mayLeave()) return;
  history.pushState(null, "", href);
  arrive();
}

function arrive() {
  const before = shownDatacenter();
  here = route(location);
  while (here.moved) {
    history.replaceState(null, "", here.moved);
    here = route(location);
  }
  if (shownDatacenter() !== before) forgetAll();
  isUnsaved = () => false;
  visit += 1;
  results = [];
  question = null;
  orders.clear();
  draw();
}

let address = location.href;
addEventListener("popstate", () => {
  if (mayLeave()) arrive();
  else history.pushState(null, "", address);
});
addEventListener("beforeunload", (event) => {
  if (isUnsaved()) event.preventDefault();
});
addEventListener("click", (event) => {
  const link = event.target.closest?.("a[href]");
  const isPlain = event.button === 0 && !event.ctrlKey && !event.metaKey && !event.shiftKey && !event.altKey;
  if (!link || !isPlain || link.target || link.hasAttribute("download") || event.defaultPrevented) return;
  const to = new URL(link.href);
  const isOwn = to.origin === PAGE.origin && to.pathname.startsWith(PAGE.pathname) && !to.pathname.startsWith(API.pathname);
  if (!isOwn || (to.hash && to.pathname === location.pathname)) return;
  event.preventDefault();
  go(to.href);
});

const MENU = [
  ["Agent", ["agent"], () => links.agent()],
  ["Servers", ["servers"], () => links.page("server-status")],
  ["Nodes", ["nodes", "node"], () => links.page("nodes")],
  ["Services", ["services", "service", "checks"], () => links.page("services")],
  ["Keys", ["keys", "key", "create"], () => links.folder("")],
  ["Sessions", ["sessions"], () => links.page("sessions")],
  ["Access", ["access", "acl"], () => links.page("acls")],
];

/** The state of the agent in a word. */
function agentState() {
  if (lost) return state("bad", "no answer");
  if (!why.value) return state("idle", "asking");
  const warnings = why.value.Warnings?.length;
  return why.value.Ready && warnings ? state("warn", `ready, ${count(warnings, "warning")}`) : state(severity(), why.value.Code);
}

/** Red is for a cluster that has stopped serving, amber for one that has not started to. */
function severity() {
  const { Ready: isReady, Formed: isFormed, Code: code } = why.value;
  if (isReady) return "good";
  if (PASSES.has(code)) return "idle";
  return isFormed || OUTAGES.has(code) ? "bad" : "warn";
}

const isOutage = () => Boolean(why.value) && severity() === "bad";

const OUTAGES = new Set(["no-leader", "no-servers", "quorum-lost", "servers-silent"]);

/** Codes of waits that pass by themselves. */
const PASSES = new Set(["starting", "looking", "waiting-for-proposer", "founding-in-progress", "joining", "formed", "leaving"]);

/** Not by the address: a step in the history would count as another page. */
function skip(event) {
  event.preventDefault();
  document.querySelector("h1").focus();
}

function bar() {
  return h("header", { key: "bar", class: said.label ? "bar labelled" : "bar" },
    h("a", { key: "skip", class: "skip", href: "#main", onclick: skip }, "Skip to content"),
    h("a", { key: "brand", class: "brand", href: links.agent() }, h("span", { class: "logo", "aria-hidden": "true" }), "Quorate"),
    said.label && h("strong", { key: "label", class: "label" }, said.label),
    h("nav", { key: "menu", "aria-label": "Pages" }, MENU.map(([name, own, href]) =>
      h("a", { href: href(), "aria-current": own.includes(here.page) ? "page" : null }, name))),
    h("span", { key: "state", class: "now" }, agentState(),
      lost
        ? h("span", { key: "lost", class: "faint" }, "for ", age(0, lost))
        : why.at > 0 && h("span", { key: "at", class: "faint", tick: () => `answered ${span((now() - why.at) / 1000)} ago` })));
}

/** The datacenter that is shown, as a choice if there are several. */
function datacenters() {
  const shown = shownDatacenter();
  const all = [...new Set([DATACENTER, ...ask("catalog/datacenters", { every: 120_000 }).value ?? [], shown])];
  if (all.length === 1) return h("span", { key: "datacenter" }, shown);
  const choose = ({ target }) => {
    const name = target.value;
    // The reader may choose to stay with unsaved text.
    target.value = shown;
    go(new URL(`${part(name)}/services`, PAGE).href);
  };
  return h("select", { key: `datacenter ${shown}`, "aria-label": "Datacenter", onchange: choose },
    all.map((name) => h("option", { key: name, value: name, selected: name === shown }, name)));
}

/** Which agent this is. */
function identity() {
  const self = ask("agent/self", { every: 120_000, isOptional: true }).value;
  const cluster = self?.Member.Tags.cluster;
  return h("div", { key: "identity", class: "identity" },
    datacenters(),
    self && [
      h("span", {}, isRemote() && "through ", h("b", {}, self.Config.NodeName), isRemote() && ` in ${DATACENTER}`),
      h("span", {}, self.Config.Server ? "server" : "client"),
      h("span", {}, cluster ? ["cluster ", short(cluster)] : "in no cluster"),
      h("span", {}, "version ", self.Member.Tags.build?.split(":").pop() ?? self.Config.Version),
    ],
    h("span", {}, token ? "with token" : hasAcls() ? "without token" : self && "no token needed"),
    h("a", { class: "end", href: links.settings(), "aria-current": here.page === "settings" ? "page" : null }, "Settings"));
}

/** What a screen reader says when the agent's state is another one. */
const spoken = () => {
  if (lost) return "The agent is not responding.";
  return why.value ? `${why.value.Code}: ${why.value.Meaning}` : "";
};

function dialog() {
  const { title, text, action, name, run } = question;
  const close = () => {
    document.querySelector("dialog")?.close();
    question = null;
    draw();
  };
  const isNamed = () => name === undefined || question.typed === name;
  const submit = (event) => {
    event.preventDefault();
    if (!isNamed()) return;
    close();
    run();
  };
  return h("dialog", { key: title, "aria-labelledby": "asked", once: (node) => node.showModal(), oncancel: (event) => { event.preventDefault(); close(); } },
    h("h2", { id: "asked" }, title),
    h("p", {}, text),
    h("form", { onsubmit: submit },
      name !== undefined && h("label", { class: "field" }, h("span", {}, "Type ", h("code", {}, name), " to confirm"),
        h("input", { type: "text", autofocus: true, autocomplete: "off", spellcheck: "false", oninput: (event) => { question.typed = event.target.value; draw(); } })),
      h("div", { class: "actions" },
        h("button", { type: "submit", class: "danger", disabled: !isNamed() }, action),
        h("button", { type: "button", autofocus: name === undefined, onclick: close }, "Cancel"))));
}

function paint() {
  address = location.href;
  needed = new Map();
  const { title, body } = pages[here.page](here);
  document.title = `${title} · ${(!isRemote() && said.label) || shownDatacenter()} · Quorate`;
  document.documentElement.dataset.theme = settings.theme;
  document.body.classList.toggle("lost", Boolean(lost));
  fill(document.body, [
    bar(),
    identity(),
    h("main", { key: "main", id: "main" },
      h("h1", { key: `h1 ${location.pathname}`, tabindex: "-1", once: (node) => { if (!isFirst) node.focus(); } }, title),
      resultLines(),
      tokenPrompt(),
      h("div", { key: `page ${visit}` }, body)),
    question && dialog(),
    h("p", { key: "spoken", class: "unseen", role: "status" }, spoken()),
  ]);
  isFirst = false;
  forget();
  loadNeeded();
}

let isFirst = true;

pages.absent = ({ what }) => ({
  title: "Not here",
  body: h("p", {}, `Quorate does not have ${what}. `, h("a", { href: links.agent() }, "Go to this agent")),
});

pages.settings = () => ({
  title: "Settings",
  body: h("section", { class: "panel form" },
    h("p", { class: "faint" }, "Kept in this browser only."),
    h("label", { class: "field" }, h("span", {}, "Colours"),
      h("select", { once: (node) => { node.value = settings.theme; }, onchange: (event) => set("theme", event.target.value) },
        h("option", { value: "system" }, "System default"), h("option", { value: "light" }, "Light"), h("option", { value: "dark" }, "Dark"))),
    h("label", { class: "tick" },
      h("input", { type: "checkbox", once: (node) => { node.checked = settings.live; }, onchange: (event) => set("live", event.target.checked) }),
      "Update automatically"),
    h("p", { class: "faint apart" }, "A token is kept until this tab is closed."),
    tokenInUse(),
    tokenForm()),
});
