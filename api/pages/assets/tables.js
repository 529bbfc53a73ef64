// The tables of the lakes that connectors write to.
import {ago, ask, bytes, dateAndTime, empty, h, number, show} from "./ui.js";
import {at, button, failed, how, main, matcher, severity, sh, tableCondition, tablePage} from "./kit.js";
import {breakable, compare, shortener, untiered, widespread} from "./names.js";
import {paging} from "./paging.js";
import {sorting} from "./sorting.js";

const kinds = {gold: "Gold", silver: "Silver", events: "Events", bronze: "Bronze", "dead-letters": "Dead letters"};
const pages = paging("tables", arrange);
const search = h("input", {type: "search", "aria-label": "Filter tables", placeholder: "Filter: path, connector", oninput: pages.restart,
  value: new URLSearchParams(location.search).get("q")});
const chips = h("div", {class: "row", role: "group", "aria-label": "Show only"}), place = h("div", {class: "group-list"}, h("p", {class: "muted"}, "Reading the logs of the tables…"));
const figure = (name, by) => ({name, class: "number", by: (l) => by(l.t)}), body = h("tbody");
const sort = sorting([{name: "Table", by: (l) => l.name}, {name: "Kind", by: (l) => l.t.kind}, {name: "Connector", by: (l) => l.t.connector},
  {name: "Health", by: (l) => severity(l.t), down: true}, figure("Rows", (t) => t.rows), figure("Files", (t) => t.files),
  figure("Size", (t) => t.bytes), figure("Version", (t) => t.version), figure("Last commit", (t) => t.committed_ms || null),
  figure("Complete as of", (t) => t.complete_as_of_ms ?? null)], pages.restart);
const none = h("p", {class: "muted", role: "status", hidden: true}, "No table matches.");
let list = [], only = "";

show(main, h("div", {class: "head"}, h("h1", {}, "Tables"), button("Refresh", "reader", load)), h("div", {class: "tools-row"}, search, chips, pages.element), place);
load();

async function load() {
  try {
    const [all, connectors] = await Promise.all([ask("/sluice/v1/tables"), ask("/sluice/v1/connectors")]);
    const mirrors = new Map(connectors.map((c) => [c.mirror_sink, c.name])), writer = (t) => mirrors.get(t.connector) ?? t.connector;
    const order = Object.keys(kinds), lakes = new Set(all.map((t) => t.lake));
    all.sort((a, b) => order.indexOf(a.kind) - order.indexOf(b.kind) || severity(b) - severity(a) || recent(b) - recent(a) || compare(a.path, b.path));
    const nameOf = shortener(all, (t) => untiered(t.path), (t) => t.connector + "\n" + t.kind);
    const terse = widespread(all.filter((t) => t.kind !== "bronze"));
    list = all.map((t) => ({t, name: nameOf(t), about: `${t.path} ${t.connector} ${t.kind} ${t.abandoned ? "abandoned" : t.health}`.toLowerCase(), row: () => h("tr", {},
      h("td", {class: "name"}, h("a", {href: tablePage(t.path, t.lake), title: t.path}, breakable(nameOf(t))),
        lakes.size > 1 && h("div", {class: "small muted"}, t.lake),
        !terse && t.health_reason && h("div", {class: "small clamp " + (t.abandoned ? "muted" : "error")}, t.health_reason)),
      h("td", {}, h("span", {class: "tag"}, t.kind)),
      h("td", {class: "nowrap"}, t.abandoned ? "none" : t.kind !== "dead-letters" && h("a", {href: at("console", "connectors", writer(t))}, writer(t))),
      h("td", {}, h("span", {title: t.health_reason}, tableCondition(t))),
      h("td", {class: "number"}, number(t.rows)), h("td", {class: "number"}, number(t.files)),
      h("td", {class: "number"}, bytes(t.bytes), t.stored_bytes > t.bytes && h("div", {class: "small muted"}, `${bytes(t.stored_bytes)} stored`)),
      h("td", {class: "number"}, number(t.version)), h("td", {class: "number"}, t.committed_ms ? ago(t.committed_ms) : "–"),
      h("td", {class: "number"}, t.complete_as_of_ms ? dateAndTime(t.complete_as_of_ms) : "unknown"))}));
    show(chips, ["", ...order.filter((k) => all.some((t) => t.kind === k))].map((k) => h("button", {type: "button", "aria-pressed": String(k === only), onclick: (e) => {
      only = k;
      for (const b of chips.children) b.setAttribute("aria-pressed", String(b === e.target));
      pages.restart();
    }}, kinds[k] ?? "All")));
    show(place, all.length === 0 ? empty("No tables yet", "Connectors create them when they read the first records.")
      : [h("div", {class: "panel flush scroll"}, h("table", {class: "list"}, sort.head, body)), none, how([...lakes].map((l) => sh("sluice", "table", "list", l)))]);
    arrange();
  } catch (e) {
    failed(place, e);
  }
}

// arrange draws a page of the tables that match.
function arrange() {
  const matches = matcher(search.value), shown = list.filter((l) => matches(l.about) && (only === "" || l.t.kind === only));
  none.hidden = shown.length > 0;
  show(body, pages.current(sort.sorted(shown)).map((l) => l.row()));
}

// recent is 1 for a table that has changed within the last minute, and otherwise 0.
function recent(t) { return Number(Date.now() - t.committed_ms < 60000); }
