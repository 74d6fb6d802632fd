// The ACL token. It is kept for this tab only, and is sent in a header: never in an address. A link from
// `quorate ui` brings it after the hash, which no server sees.

let token = "";
try {
  token = sessionStorage.getItem("quorate-token") ?? "";
} catch {
  // Then it lasts as long as the page.
}

/** Whether the agent has refused or hidden something since the token was set. */
let isRestricted = false;

let deniesByDefault = false;

/** Whether ACLs are on, here or, as a warning may show, only at the servers. */
const hasAcls = () => deniesByDefault || isRestricted || answers.get("agent/self")?.value?.Stats?.consul?.acl === "enabled"
  || Boolean(why.value?.Warnings?.some((warning) => warning.Code.startsWith("acl-")));

/** The API never tells a caller without a token that entries were left out. */
const isAnonymous = () => !token && hasAcls();

/** Whether an entry that these answers lack may exist all the same. */
const mayHide = (...all) => isAnonymous() || all.some((answer) => answer.isFiltered);

function setToken(text) {
  token = text;
  try {
    sessionStorage.setItem("quorate-token", text);
  } catch {
    // As above.
  }
  // Nothing that was read with the old token stays on the page.
  isRestricted = false;
  forgetAll();
  why = { ...NONE, hash: "" };
  held.abort();
  draw();
}

/** Takes the token of a link, and removes it from the address, so that nobody passes it on. */
function takeLinkedToken() {
  const linked = /^#token=([!-~]+)$/.exec(location.hash)?.[1];
  if (!linked) return;
  history.replaceState(null, "", location.pathname + location.search);
  setToken(linked);
}

/** The field has no name, so that no submission can put the token into an address. */
const tokenForm = () =>
  h("form", { key: "token", class: "tools", onsubmit: (event) => {
    event.preventDefault();
    const field = event.target.querySelector("input");
    setToken(field.value.trim());
    field.value = "";
  } },
  h("label", { class: "search" }, h("span", {}, "ACL token"),
    h("input", { type: "password", autocomplete: "off", required: true, pattern: " *[!-~]+ *" })),
  h("button", { type: "submit" }, "Use token"),
  token && h("button", { type: "button", onclick: () => setToken("") }, "Forget token"));

/** Asks for a token above the page, once for all panels that were refused. */
function tokenPrompt() {
  const refusals = [...needed.keys()].filter((path) => !needed.get(path).isOptional)
    .map((path) => answers.get(path)).filter((answer) => answer?.isDenied);
  const isPartial = here.page !== "settings" && (isAnonymous() || (here.page === "agent" && why.value?.Line === ""));
  if (!refusals.length && !isPartial) return null;
  const isUnknown = refusals.some((answer) => answer.error.includes("ACL not found"));
  return h("section", { key: "prompt", class: "panel" },
    h("p", {}, isUnknown
      ? [state("bad", "Unknown token"), ": it is mistyped, has expired or was deleted."]
      : [state("warn", token ? "Another token is needed" : "A token is needed"), " to see all of this page."]),
    here.page !== "settings" && tokenForm(),
    !token && h("p", { class: "faint" }, "On a server with a secret file, this prints a link with a token: ",
      command("sudo quorate ui")));
}

/** Says which token is in use. Asking also shows a token that is unknown. */
function tokenInUse() {
  const own = token && ask("acl/token/self").value;
  return own && h("p", { key: "in use" }, "In use: the token ", short(own.AccessorID), own.Description && `, ${own.Description}`);
}
