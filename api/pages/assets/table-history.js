// @ts-check
// The last commits of a table, in words. Routine commits that follow each other are one entry.
import {ago, h, number} from "./ui.js";
import {count} from "./kit.js";

/**
 * @typedef {object} Commit
 * @property {number} version @property {string} committed @property {string} operation @property {string} [engine]
 * @property {Record<string, string>} [parameters] @property {Record<string, string>} [metrics]
 * @property {number} files_added @property {number} files_removed @property {number} rows_added
 */

const metric = (/** @type {Commit[]} */ list, name) => list.reduce((n, c) => n + Number(c.metrics?.[name] ?? 0), 0);

/** @type {Record<string, (c: Commit) => string>} */
const sentences = {
  "CREATE TABLE": () => "The table was created",
  OPTIMIZE: (c) => `${count(c.files_removed, "file")} compacted into ${number(c.files_added)}`,
  REBUILD: (c) => `Rebuilt from bronze, with ${count(c.rows_added, "row")}`,
  DELETE: (c) => `${c.metrics?.numDeletedRows ? count(metric([c], "numDeletedRows"), "row") : "Rows"} ` +
    (c.parameters?.predicate?.includes("retention") ? "expired" : "deleted"),
  ERASE: () => "Values were erased on request",
  UPDATE: () => "Existing rows were rewritten",
  "ADD COLUMNS": (c) => "Columns were added" + (c.parameters?.columns ? ": " + c.parameters.columns : ""),
  "SET TBLPROPERTIES": () => "Properties of the table were changed",
  "NEW EPOCH": () => "A new epoch began: later changes win over all existing rows",
  "SKIP OFFSETS": () => "Records were skipped on request, and are not in the table",
  "STORE START OFFSETS": () => "The offsets at which reading begins were stored",
  "RECORD GAP": () => "Records were found to be missing",
  "REQUEST SNAPSHOT": () => "The source was asked for a snapshot, since records are missing",
  "COVER GAP": () => "A complete snapshot has made up for missing records",
  "ACCEPT GAP": () => "An operator has accepted that records are missing",
  "UPDATE LETTERS": () => "Dead letters were resolved or dismissed",
  "RESTORE TOPIC": () => "The topic was restored from this table",
  FSCK: (c) => `${count(c.files_removed, "missing file")} taken out of the log`,
};

const routine = (/** @type {Commit} */ c) => (c.operation === "STREAMING UPDATE" || c.operation === "WRITE") && !c.parameters?.schemaChanges;

function sentence(kind, /** @type {Commit[]} */ list) {
  const [c] = list, added = list.reduce((n, x) => n + x.rows_added, 0), events = metric(list, "numSourceRows");
  if (c.parameters?.schemaChanges) return "The columns changed: " + c.parameters.schemaChanges;
  if (!routine(c)) return sentences[c.operation]?.(c) ?? `${c.operation}: ${count(c.files_added, "file")} added, ${number(c.files_removed)} removed`;
  if (events > 0) {
    return `${count(events, "event")} merged: ${count(metric(list, "numOutputRows"), "row")} written, ${number(metric(list, "numDeletedRows"))} deleted`;
  }
  if (list.every((x) => x.files_added + x.files_removed === 0)) return "Progress was stored; no row changed";
  if (kind === "gold") return `The result changed: ${count(added, "row")} written`;
  return kind === "silver" ? `${count(added, "row")} written` : `${count(added, kind === "dead-letters" ? "dead letter" : "event")} appended`;
}

export function tableHistory(/** @type {{kind: string, version: number, history: Commit[]}} */ t) {
  /** @type {Commit[][]} */
  const runs = [];
  for (const c of [...t.history].sort((a, b) => b.version - a.version)) {
    const last = runs[runs.length - 1];
    if (last && routine(c) && routine(last[0])) last.push(c); else runs.push([c]);
  }
  const one = (c) => h("li", {}, h("span", {class: "muted"}, `Version ${number(c.version)}: `), sentence(t.kind, [c]));
  return [h("div", {class: "panel"}, h("ol", {class: "timeline"}, runs.map((list) => h("li", {class: routine(list[0]) ? "" : "ok"},
    h("b", {}, sentence(t.kind, list)),
    h("p", {class: "small muted"}, ago(list[0].committed), list.length === 1 ? ` · version ${number(list[0].version)}`
      : ` · versions ${number(list[list.length - 1].version)} to ${number(list[0].version)}`, !/^sluice/i.test(list[0].engine ?? "sluice") && " · by " + list[0].engine),
    list.length > 1 && h("details", {class: "how"}, h("summary", {}, count(list.length, "commit")), h("ul", {class: "plain small"}, list.map(one))))))),
  t.history.length <= t.version && h("p", {class: "small muted"}, `These are the last ${t.history.length} commits. `,
    h("code", {}, "sluice table history"), " lists more.")];
}
