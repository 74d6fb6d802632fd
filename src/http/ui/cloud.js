// What the cloud says about a node: its zone, its instance, and a notice that it goes down.

const zoneOf = (entry) => entry?.Meta?.["quorate-zone"] ?? entry?.Locality?.Zone ?? "";

/** `entry` is the node in the catalog, and `checks` are those of its checks that fail. */
const cloudOf = (entry, checks) => ({
  zone: zoneOf(entry),
  instance: entry?.Meta?.["quorate-instance"] ?? "",
  // As for maintenance, the text is in the check's notes.
  notice: checks?.find((check) => check.CheckID === "_cloud_notice")?.Notes ?? "",
});

const CLOUD_COLUMNS = [
  { name: "Zone", field: "zone", sort: "zone", cell: (zone) => h("td", {}, zone) },
  { name: "Instance", field: "instance", cell: (id) => h("td", { class: "instance" }, id) },
  { name: "Cloud notice", field: "notice", cell: (text) => h("td", { class: "notice" }, text) },
];

/** The columns in which some row has a value. Outside a cloud there are none. */
const cloudColumns = (rows) => CLOUD_COLUMNS.filter((column) => rows.some((row) => row.cloud[column.field]));

const cloudCells = (row, columns) => columns.map((column) => column.cell(row.cloud[column.field]));
