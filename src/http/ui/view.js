// Draws: a view is a tree of `h(...)`, and `fill` changes the document until it looks like it. What
// stays the same is left alone, so focus, selection, scroll and typed text stay, too.
//
// Text is set as text and nothing else. The document's policy forbids every way to write HTML.

/** One element: `h("td", { class: "name" }, "text", h("b", {}, "more"))`. A `key` tells it from others of its kind. */
const h = (tag, props, ...inside) => ({ tag, props: props ?? {}, inside });

/** Characters that would not be seen, or turn what stands around them. */
const HIDDEN =
  // eslint-disable-next-line no-control-regex, no-misleading-character-class -- each is to be found by itself
  /([\u0000-\u0008\u000b-\u001f\u007f-\u009f\u00ad\u061c\u115f\u1160\u17b4\u17b5\u180e\u200b\u200e\u200f\u2028-\u202e\u2060-\u206f\u3164\ufeff\uffa0\ufff9-\ufffb]|[\u{e0000}-\u{e007f}])/u;

const mark = (char) =>
  h("span", { class: "mark" }, `U+${char.codePointAt(0).toString(16).toUpperCase().padStart(4, "0")}`);

/** The parts of a view in one row, with hidden characters spelt out. */
function* parts(inside) {
  for (const one of inside) {
    if (one === null || one === undefined || one === false) continue;
    if (Array.isArray(one)) yield* parts(one);
    else if (typeof one === "object") yield one;
    else {
      const text = String(one).split(HIDDEN);
      for (let at = 0; at < text.length; at += 1) {
        if (at % 2) yield mark(text[at]);
        else if (text[at]) yield text[at];
      }
    }
  }
}

/** Makes the inside of an element look like this. */
function fill(parent, inside) {
  const wanted = [...parts(inside)];
  const keys = new Set(wanted.map((one) => one.props?.key).filter((key) => key !== undefined));
  const known = new Map();
  for (const node of [...parent.childNodes]) {
    if (node.key === undefined) continue;
    if (keys.has(node.key)) known.set(node.key, node);
    else node.remove();
  }
  let at = parent.firstChild;
  for (const one of wanted) at = place(parent, at, one, known).nextSibling;
  while (at) {
    const next = at.nextSibling;
    at.remove();
    at = next;
  }
}

/** Puts one part before a place, or makes what stands there look like it. */
function place(parent, at, one, known) {
  if (typeof one === "string") {
    if (at?.nodeType === Node.TEXT_NODE) {
      if (at.data !== one) at.data = one;
      return at;
    }
    return parent.insertBefore(document.createTextNode(one), at);
  }
  const { key } = one.props;
  let node = key === undefined ? at : known.get(key);
  const isNew = !node || node.localName !== one.tag || node.key !== key;
  if (isNew) {
    node = document.createElement(one.tag);
    node.key = key;
  }
  dress(node, one.props);
  // Inserted before it is filled, because a child can take the focus only once it is in the document.
  if (node !== at) parent.insertBefore(node, at);
  if (!one.props.tick) fill(node, one.inside);
  if (isNew) one.props.once?.(node);
  return node;
}

/** Sets attributes and handlers. `once` runs when the element is new; `tick` gives a text that changes by itself. */
function dress(node, props) {
  const before = node.props ?? {};
  node.props = props;
  for (const name of new Set([...Object.keys(before), ...Object.keys(props)])) {
    const value = props[name];
    if (name === "key" || name === "once" || before[name] === value) continue;
    if (name === "tick") {
      node.toggleAttribute("data-tick", Boolean(value));
    } else if (name.startsWith("on")) {
      node[name] = value ?? null;
    } else if (value === undefined || value === null || value === false) {
      node.removeAttribute(name);
    } else {
      node.setAttribute(name, value === true ? "" : value);
    }
  }
  if (props.tick) tick(node);
}

function tick(node) {
  const text = node.props.tick();
  if (node.textContent !== text) node.textContent = text;
}

/** Renews every text that changes by itself. */
const tickAll = () => document.querySelectorAll("[data-tick]").forEach(tick);

let isDue = false;

/** Draws soon, once for all that changed until then. */
function draw() {
  if (isDue) return;
  isDue = true;
  queueMicrotask(() => {
    isDue = false;
    paint();
  });
}
