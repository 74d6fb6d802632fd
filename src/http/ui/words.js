// How numbers, times and states are written.

const SHAPES = { good: "●", warn: "▲", bad: "■", idle: "○" };

/** A state: a shape, a word and a colour, so that no reader depends on one of them. */
const state = (kind, word) =>
  h("span", { class: `state ${kind}` }, h("span", { class: "shape", "aria-hidden": "true" }, SHAPES[kind]), word);

const count = (number, one, many = `${one}s`) => `${number.toLocaleString("en")} ${number === 1 ? one : many}`;

/** A span of time as people say it. */
function span(seconds) {
  const whole = Math.max(0, Math.round(seconds));
  if (whole < 60) return `${whole} s`;
  if (whole < 3600) return `${Math.floor(whole / 60)} min ${whole % 60} s`;
  if (whole < 86400) return `${Math.floor(whole / 3600)} h ${Math.floor((whole % 3600) / 60)} min`;
  return `${Math.floor(whole / 86400)} d ${Math.floor((whole % 86400) / 3600)} h`;
}

/** A duration of the API, such as `246.792914ms`, without the digits that nobody reads. */
const rounded = (text) => text.replace(/\d+\.\d+/, (number) => Number(number).toFixed(number < 10 ? 1 : 0));

const now = () => performance.now();

/** For how long something has been, counted on; `at` is when that was `seconds` ago. */
const age = (seconds, at) => h("span", { class: "age", tick: () => span(seconds + (now() - at) / 1000) });

/** How long until something, counted down. */
const until = (seconds, at) =>
  h("span", { class: "age", tick: () => {
    const left = seconds - (now() - at) / 1000;
    return left > 0 ? `in ${Math.ceil(left)} s` : "now";
  } });

function size(bytes) {
  if (bytes < 1024) return count(bytes, "byte");
  const power = Math.min(3, Math.floor(Math.log2(bytes) / 10));
  return `${(bytes / 1024 ** power).toLocaleString("en", { maximumFractionDigits: 1 })} ${"KMG"[power - 1]}iB`;
}

/** An address with its port. */
const withPort = (host, port) => (host.includes(":") ? `[${host}]:${port}` : `${host}:${port}`);

/** The first part of an id; the whole is in the title. */
const short = (id) => h("span", { class: "id", title: id }, id.slice(0, 8));

/** A command to run elsewhere: a click selects it, and copies it where the browser lets a page do that. */
const command = (text, what = `command ${text}`) =>
  h("span", { class: "command" },
    h("code", {}, text),
    h("button", { type: "button", class: "small", "aria-label": `Copy the ${what}`, onclick: copy }, "Copy"));

async function copy(event) {
  const button = event.currentTarget;
  const code = button.previousSibling;
  getSelection().selectAllChildren(code);
  try {
    await navigator.clipboard.writeText(code.textContent);
    button.textContent = "Copied";
  } catch {
    button.textContent = "Selected";
  }
}

/** A part of a page, with its heading and the JSON that it was made from. */
const panel = (title, path, ...inside) =>
  h("section", { key: title, class: "panel" },
    h("div", { class: "head" },
      h("h2", {}, title),
      // A link cannot carry the token.
      path && !token && h("a", { class: "json", href: api(`${path}${path.includes("?") ? "&" : "?"}pretty`), "aria-label": `${title} as JSON` }, "JSON")),
    inside);

/** Why a panel has nothing to show, or shows something old. */
function trouble(...answers) {
  const failed = answers.find((answer) => answer.error);
  if (failed) {
    return h("p", { key: "trouble", class: "trouble" }, state("warn", failed.isDenied ? "Not allowed" : "Unavailable"), ": ", failed.error,
      failed.value !== undefined && [h("br", {}), "The last known data is shown."]);
  }
  const waits = answers.find((answer) => answer.value === undefined);
  if (waits) return h("p", { key: "trouble", class: "faint" }, lost ? "Unknown: the agent is not responding." : "Waiting for the answer.");
  return [
    lost > 0 && h("p", { key: "lost", class: "trouble" }, state("warn", "May be out of date"), ": the agent is not responding."),
    why.value && !isLed() && answers.some((answer) => answer.isState)
      && h("p", { key: "stale", class: "trouble" }, state("warn", "May be out of date"), ": the agent is not ready, so this is one server's own copy."),
    mayHide(...answers) && h("p", { key: "filtered", class: "trouble" }, token
      ? [state("idle", "Some entries are hidden"), " by ACLs. ", h("a", { href: links.settings() }, "Use another token")]
      : [state("idle", "Entries may be hidden"), ": without a token, the agent does not say."]),
  ];
}

/** How many entries a list has. */
const tally = (text, ...answers) => h("span", { class: "faint" }, text, mayHide(...answers) && " visible");

/** A table that scrolls by itself where it is too wide. On a phone its rows are stacked. */
const table = (name, columns, rows) =>
  h("div", { key: `table ${name}`, class: "scroll", tabindex: "0", role: "region", "aria-label": name },
    h("table", {},
      h("thead", {}, h("tr", {}, columns.map((column) => heading(column)))),
      h("tbody", {}, rows.map((row) => labelled(row, columns)))));

/** Gives each cell the name of its column, for a stacked row. */
function labelled(row, columns) {
  row.inside.forEach((cell, at) => {
    if (at > 0) cell.props["data-label"] = columns[at].name ?? columns[at];
  });
  return row;
}

function heading(column) {
  if (!column.sort) return h("th", { scope: "col" }, column.name ?? column);
  const by = query("sort");
  const direction = by === column.sort ? "ascending" : by === `-${column.sort}` ? "descending" : "none";
  const next = direction === "ascending" ? `-${column.sort}` : column.sort;
  return h("th", { scope: "col", "aria-sort": direction },
    h("button", { type: "button", class: "sort", onclick: () => { orders.clear(); narrow("sort", next); } },
      column.name, h("span", { "aria-hidden": "true" }, { ascending: " ↑", descending: " ↓", none: "" }[direction])));
}

const orders = new Map();

/**
 * Rows in the order that was asked for last. It holds while their values change, so that nothing
 * moves under the reader's hand; rows that are new go to the end.
 */
function ordered(rows, keyOf, ranks) {
  const by = query("sort");
  const rank = ranks[by.replace(/^-/, "")] ?? ranks.first;
  const known = orders.get(ranks) ?? new Map();
  if (known.size === 0) {
    const sign = by.startsWith("-") ? -1 : 1;
    const compare = (a, b) => sign * order(rank(a), rank(b)) || order(keyOf(a), keyOf(b));
    rows = [...rows].sort(compare);
  }
  for (const row of rows) if (!known.has(keyOf(row))) known.set(keyOf(row), known.size);
  if (rows.length) orders.set(ranks, known);
  return [...rows].sort((a, b) => known.get(keyOf(a)) - known.get(keyOf(b)));
}

const order = (a, b) => (a < b ? -1 : a > b ? 1 : 0);

/** The first rows of a long list, and a row that says how many more there are. */
function cut(rows, most, columns, draw) {
  const shown = rows.slice(0, most).map(draw);
  if (rows.length > most) {
    shown.push(h("tr", { key: " more" }, h("td", { colspan: columns, class: "more" },
      `The first ${most.toLocaleString("en")} of ${rows.length.toLocaleString("en")}. Narrow the list to see others.`)));
  }
  return shown;
}

/** A field that narrows a list; its text is part of the address. */
const search = (label, name = "filter") =>
  h("label", { key: `search ${name}`, class: "search" }, h("span", {}, label),
    h("input", { type: "search", autocomplete: "off", spellcheck: "false",
      once: (node) => { node.value = query(name); },
      oninput: (event) => narrow(name, event.target.value) }));

/** A choice that narrows a list. */
const choice = (label, name, options) =>
  h("label", { key: `choice ${name}`, class: "search" }, h("span", {}, label),
    h("select", { once: (node) => { node.value = query(name); }, onchange: (event) => narrow(name, event.target.value) },
      options.map(([value, text]) => h("option", { value }, text))));
