// Where this page and the API are. The server says how many folders up, so a proxy may put any
// prefix before both. The address changes with every page that is opened, so both are kept whole.

const said = document.documentElement.dataset;
const PAGE = new URL(said.page, location.href);
const API = new URL(`${said.root}v1/`, location.href);
const DATACENTER = said.datacenter;

/** The datacenter that is shown. */
const shownDatacenter = () => here.where?.toLowerCase() ?? DATACENTER;
const isRemote = () => shownDatacenter() !== DATACENTER;

/** The address of something below `/v1/`, in a datacenter. `agent/` is always this agent. */
function api(path, datacenter = shownDatacenter()) {
  const isForwarded = datacenter !== DATACENTER && !path.startsWith("agent/");
  return new URL(isForwarded ? `${path}${path.includes("?") ? "&" : "?"}dc=${part(datacenter)}` : path, API).href;
}

/** One part of a path. Slashes are written out, so that nothing on the way merges or drops them. */
const part = (text) => encodeURIComponent(text);

/** A name that no browser can ask for: it takes it for a step in the path. */
const isStep = (name) => name === "." || name === "..";

/** A key or folder below `kv/` in the page's own addresses, as Consul writes them where it can. */
function keyPath(key) {
  const parts = key.replace(/\/$/, "").split("/");
  const isPlain = parts.every((one) => one !== "" && !isStep(one));
  return isPlain ? parts.map(part).join("/") + (key.endsWith("/") ? "/" : "") : part(key);
}

const ACL_LISTS = { policy: "policies", role: "roles", token: "tokens" };

const links = {
  agent: () => PAGE.href,
  settings: () => new URL("settings", PAGE).href,
  page: (name, ...parts) => new URL([shownDatacenter(), name, ...parts].map(part).join("/"), PAGE).href,
  acl: (kind, id) => links.page("acls", ACL_LISTS[kind], id),
  folder: (prefix) => links.page("kv") + (prefix ? `/${keyPath(prefix)}` : "/"),
  key: (key) => `${links.page("kv")}/${key.endsWith("/") ? part(key) : keyPath(key)}/edit`,
  create: (prefix) => `${links.page("kv")}/${prefix ? `${keyPath(prefix).replace(/\/$/, "")}/` : ""}create`,
};

const decoded = (text) => {
  try {
    return decodeURIComponent(text);
  } catch {
    return text;
  }
};

/** What an address shows: a page by name with what it is about. */
function route(address) {
  const raw = address.pathname.slice(PAGE.pathname.length);
  // The form of Consul's first page: everything behind a hash.
  if (raw === "" && address.hash.startsWith("#/")) {
    return { moved: new URL(address.hash.slice(2), PAGE).href };
  }
  const parts = raw.split("/").map(decoded);
  for (const [mark, name] of [["_", "partition"], ["~", "namespace"]]) {
    if (parts[0]?.startsWith(mark)) {
      if (parts[0] !== `${mark}default`) return { page: "absent", what: `the ${name} ${parts[0].slice(1)}` };
      parts.shift();
    }
  }
  const [where, page, ...rest] = parts;
  if (!where) return { page: "agent" };
  if (where === "settings" && page === undefined) return { page: "settings" };
  const found = routeWithin(page ?? "", rest);
  return found.page === "absent" ? found : { ...found, where };
}

function routeWithin(page, rest) {
  const name = rest[0] ?? "";
  switch (page) {
    case "overview":
    case "server-status":
      return { page: "servers" };
    case "":
    case "services":
      if (!name) return { page: "services" };
      return { page: "service", name, instance: rest[1] === "instances" && rest[3] ? rest[3] : "" };
    case "nodes":
      return name ? { page: "node", name } : { page: "nodes" };
    case "checks":
    case "sessions":
      return { page };
    case "acls": {
      const kind = Object.keys(ACL_LISTS).find((one) => ACL_LISTS[one] === name);
      return kind && rest[1] ? { page: "acl", kind, id: rest[1] } : { page: "access" };
    }
    case "kv":
      return routeKey(rest);
    default:
      return { page: "absent", what: `a page "${page}"` };
  }
}

/** The last word says what is done with a key, and counts once: the key `create` is `create/edit`. */
function routeKey(rest) {
  const last = rest.at(-1) ?? "";
  const before = rest.slice(0, -1).join("/");
  if (last === "create") {
    return { page: "create", prefix: before && !before.endsWith("/") ? `${before}/` : before };
  }
  if (last === "edit" && rest.length > 1) return { page: "key", name: before };
  const prefix = rest.join("/");
  if (prefix === "" || prefix.endsWith("/")) return { page: "keys", prefix };
  // Without a slash at its end it is a folder, as in Consul. If there is none, it is the key `name`.
  return { page: "keys", prefix: `${prefix}/`, name: prefix };
}
