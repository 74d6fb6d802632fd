// What the API answered last. A page says what it needs while it is drawn; one loop asks for what is
// new or old, each question by itself, so that none waits for another. A hidden page asks nothing.

/** How old an answer gets before it is asked for again, in ms. */
const CALM = 15_000;
/** The same for a question that came to nothing. */
const RETRY = 5_000;
/** Large answers are asked for less often: so many bytes a second at most. */
const BYTES_PER_MS = 10;
/** Longer than the API holds a request while nobody leads. */
const PATIENCE = 12_000;

const answers = new Map();
/** What the page that is shown needs, and how it is asked for and read. */
let needed = new Map();

const NONE = { value: undefined, error: "", at: 0, until: 0 };

/**
 * The last answer to a question; it is asked for by itself. `value` is null where nothing is there.
 * An optional answer only adds a detail, so its refusal does not make the page ask for a token.
 * A `body` is that of a transaction that only reads. An answer from before `since` counts as old.
 */
function ask(path, { read = JSON.parse, every = CALM, isState = false, isOptional = false, body, since = 0 } = {}) {
  needed.set(path, { read, every, isState, isOptional, body, since });
  return answers.get(path) ?? NONE;
}

/** As `ask`, of what the servers keep. Without a leader any server's own data is better than none. */
const askState = (path, read) => ask(path, { read, isState: true });

/** Has all that is shown asked for again at once. A request that waits for a lost leader is overtaken. */
function renew() {
  for (const [path, answer] of answers) answers.set(path, { ...answer, until: 0, isBusy: false });
  loadNeeded();
}

/** An answer with the status of an error, which is the `cause`. */
class Refused extends Error {
  constructor({ status, headers }, text) {
    super(text || `The agent answers with status ${status}.`, { cause: status });
    this.reason = headers.get("x-consul-reason");
  }
}

/** Sends a request; gives the text and the headers. A refusal is an error with the agent's words. */
async function send(path, { method = "GET", body, signal, patience = PATIENCE, secret = token, datacenter } = {}) {
  const late = AbortSignal.timeout(patience);
  const response = await fetch(api(path, datacenter), {
    method,
    body,
    cache: "no-store",
    headers: {
      // Says that this is the agent's own page, also behind a proxy that changes the host.
      ...(method !== "GET" && { "X-Requested-With": "quorate" }),
      ...(secret && { "X-Consul-Token": secret }),
    },
    signal: signal ? AbortSignal.any([signal, late]) : late,
  });
  deniesByDefault = response.headers.get("x-consul-default-acl-policy") === "deny";
  const text = await response.text();
  if (response.status === 404 && text === "") return { text: "null", headers: response.headers };
  if (!response.ok) throw new Refused(response, text);
  return { text, headers: response.headers };
}

const warningIn = (headers) => headers.get("x-quorate-warning");

async function load(path, { read, every, isState, body }) {
  const answer = answers.get(path) ?? { ...NONE };
  answers.set(path, answer);
  answer.isBusy = true;
  answer.body = body;
  try {
    const { text, headers } = await send(isState && !isLed() ? `${path}${path.includes("?") ? "&" : "?"}stale` : path,
      { method: body ? "PUT" : "GET", body });
    answer.value = read(text);
    answer.error = "";
    answer.isDenied = false;
    answer.isState = isState;
    answer.isFiltered = headers.get("x-consul-results-filtered-by-acls") === "true";
    answer.warning = warningIn(headers);
    answer.until = now() + Math.max(every, text.length / BYTES_PER_MS);
  } catch (error) {
    answer.error = error instanceof Refused ? error.message : "the agent is not responding";
    answer.isDenied = error.cause === 403 && /Permission denied|ACL not found/.test(error.message);
    if (answer.isDenied) answer.value = undefined;
    answer.until = now() + (answer.isDenied || [400, 401, 404].includes(error.cause) ? every : RETRY);
  }
  if (answers.get(path) === answer) isRestricted ||= answer.isDenied || answer.isFiltered;
  answer.at = now();
  answer.isBusy = false;
  draw();
}

/** Asks for what is needed and not there, or old. */
function loadNeeded() {
  if (document.hidden || lost) return;
  for (const [path, how] of needed) {
    const answer = answers.get(path) ?? NONE;
    const isOld = settings.live && (now() >= answer.until || answer.at < how.since);
    if (!answer.isBusy && (isOld || answer.until === 0 || answer.body !== how.body)) load(path, how);
  }
}

/** Forgets all that was read, because the token or the datacenter has changed. */
function forgetAll() {
  answers.clear();
  listed = { prefix: "", names: [] };
}

/** Forgets what no page needs, so that memory stays what it is. */
function forget() {
  for (const path of answers.keys()) if (!needed.has(path)) answers.delete(path);
}

/** The agent's own word, which is always there: why it does not serve, or that it does. */
let why = { ...NONE, hash: "" };
/** Since when the agent has given no answer; 0 while it does. */
let lost = 0;
let held = new AbortController();

/** False until the agent has said so, because a read that needs a leader would wait for one. */
const isLed = () => Boolean(why.value?.Ready);

/** How long the agent holds the question when nothing changes. Short, so that many open pages do not use up a browser's connections. */
const HOLD = "5s";
const PAUSE = 1_000;

const pause = (time) => new Promise((done) => { setTimeout(done, time); });

const shown = () => new Promise((done) => {
  if (!document.hidden) done();
  else document.addEventListener("visibilitychange", () => done(shown()), { once: true });
});

/** Follows the agent as long as the page is open. */
async function follow() {
  for (;;) {
    await shown();
    held = new AbortController();
    try {
      const question = why.hash ? `agent/why?hash=${part(why.hash)}&wait=${HOLD}` : "agent/why";
      const how = { signal: held.signal, patience: 8_000 };
      // A wrong token must not hide the reason, part of which everybody may read.
      const { text, headers } = await send(question, how)
        .catch((error) => (token && error instanceof Refused ? send(question, { ...how, secret: "" }) : Promise.reject(error)));
      hear(JSON.parse(text), headers.get("x-consul-contenthash") ?? "");
    } catch {
      if (held.signal.aborted) continue;
      why.hash = "";
      lost ||= now();
      draw();
    }
    await pause(why.hash || lost ? PAUSE : 4 * PAUSE);
    while (!settings.live && !lost && why.value) await pause(PAUSE);
  }
}

function hear(value, hash) {
  // A warning that comes or goes makes the panels old too, and they must not contradict it.
  const gist = (told) => [told.Code, ...(told.Warnings ?? []).map((warning) => `${warning.Code} ${warning.Line}`)].join();
  const isNews = Boolean(lost) || (why.value && gist(value) !== gist(why.value));
  const isSame = hash !== "" && hash === why.hash && !lost;
  lost = 0;
  why = { value, hash, error: "", at: now() };
  if (isNews) renew();
  // Ages go on by themselves.
  if (!isSame) draw();
}

document.addEventListener("visibilitychange", () => {
  if (document.hidden) held.abort();
  else loadNeeded();
});
