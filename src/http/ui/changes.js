// What became of a change. Every write goes through `change`, which alone decides whether it was
// done, was not done, or may have been. A result belongs to the page that sent the change.

/** The results above the page that is shown. A form shows its own failure. */
let results = [];

/** The page knows that a change was not made, although no request failed. */
class Conflict extends Error {}

/**
 * Makes a change and reports it. `write` gets the function that sends its requests, and its value
 * goes to `finish`, which returns the words for a success. If the reader has gone to another page,
 * `finish` does not run, and the result names its `subject`. A `form` sends one change at a time.
 */
async function change({ subject, verb, form, write, finish, missed }) {
  if (form?.isBusy) return;
  const at = here;
  const datacenter = shownDatacenter();
  let written = "";
  const request = (path, how) => {
    if (how?.method) written = path;
    return send(path, { ...how, datacenter });
  };
  if (form) Object.assign(form, { isBusy: true, failure: null });
  results = [];
  draw();
  const { value, failure } = await write(request).then((value) => ({ value }), (error) => ({ failure: classify(error, written) }));
  if (form) form.isBusy = false;
  if (here !== at) results.push({ ...failure ?? { outcome: "done", text: missed }, subject, verb });
  else if (failure && form) form.failure = { ...failure, verb };
  else {
    const result = failure ? { ...failure, verb } : { outcome: "done", text: finish(value) };
    if (result.text) results.push(result);
  }
  renew();
  draw();
}

/** Waits for what must be read before a change is offered. A reader who has left is not asked. */
async function prepare({ verb }, reading, offer) {
  const at = here;
  try {
    const value = await reading;
    if (here === at) offer(value);
  } catch (error) {
    if (here === at) results = [{ ...classify(error, ""), verb }];
  }
  draw();
}

/** What an error says about a change. `written` is the path of its write, or empty if it failed before that. */
function classify(error, written) {
  if (error instanceof Conflict) return { outcome: "refused", text: error.message };
  const status = error.cause;
  const text = error instanceof Refused ? error.message : "the agent is not responding.";
  if (status === 403) return { outcome: "refused", text: `not allowed. ${text}`, isDenied: true };
  if (!written || status < 500 || status === 507) return { outcome: "refused", text };
  // For ACLs, invalid input has the status of a server's failure, so only the agent's words tell.
  const mayBeInvalid = status === 500 && written.startsWith("acl/") && !error.reason && !text.includes("may or may not");
  return { outcome: mayBeInvalid ? "error" : "unknown", text };
}

const OUTCOME_KINDS = { done: "good", refused: "bad", error: "bad", unknown: "warn" };

function resultWords({ outcome, text, subject, verb }) {
  if (outcome === "done") return subject ? [`The ${subject} was ${verb}.`, text && ` ${text}`] : text;
  const words = {
    refused: subject ? `The ${subject} was not ${verb}` : `Not ${verb}`,
    error: subject ? `Error for the ${subject}` : "Error",
    unknown: `It is not known whether ${subject ? `the ${subject}` : "it"} was ${verb}`,
  };
  return [state(OUTCOME_KINDS[outcome], words[outcome]), ": ", text];
}

const resultLines = () => results.map((result, at) =>
  h("p", { key: `result ${at}`, class: `result ${OUTCOME_KINDS[result.outcome]}`, role: result.outcome === "done" ? "status" : "alert" }, resultWords(result)));

/** What became of a form's change, unless it was done. */
function failureLine({ failure, isBusy }) {
  if (isBusy) return h("p", { key: "pending", class: "faint", role: "status" }, "Sent; the agent has not answered yet.");
  return failure && h("p", { key: "failure", id: "refusal", class: `result ${OUTCOME_KINDS[failure.outcome]}`, role: "alert" }, resultWords(failure));
}
