// @ts-check
// The query of a gold connector, and how fresh its table is.
import {ago, ask, dateAndTime, h, number, show} from "./ui.js";
import {at, failed, severity, stat} from "./kit.js";

/** @typedef {import("./kit.js").Table} Table */

// A gold table has no lag in records. Its task reports a wait instead, while the tables that it reads are ahead of it.
export function goldFreshness(/** @type {Table|undefined} */ table) {
  if (table?.state !== "RUNNING") return "Not updated";
  if (table.wait) return "Behind since " + dateAndTime(table.wait.since_ms);
  if (severity(table) > 0 || table.trouble) return "May be stale";
  return table.last_commit_ms ? "Up to date" : "Not computed yet";
}

/** goldFigures returns the figures for the head of the connector's page. */
export const goldFigures = (/** @type {Table|undefined} */ table) => [stat("Rows", number(table?.rows)),
  stat("Freshness", goldFreshness(table)), stat("Last commit", table?.last_commit_ms ? ago(table.last_commit_ms) : "–")];

/** goldQuery returns a panel with the query of a connector. */
export function goldQuery(/** @type {string} */ name) {
  const place = h("div", {}, h("p", {class: "muted"}, "Reading the configuration…"));
  ask(at("connectors", name, "config") + "?secrets=hidden").then(
    (config) => show(place, h("pre", {class: "trace", tabindex: "0"}, config["gold.query"])),
    (e) => failed(place, e));

  return h("div", {class: "panel group-list gold-query"},
    h("div", {class: "head"}, h("h2", {}, "Query"), h("a", {class: "button", href: "#configuration"}, "Change the query")), place);
}
