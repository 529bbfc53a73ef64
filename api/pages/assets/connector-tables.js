// @ts-check
// The tables of a connector, with their figures.
import {ago, ask, confirm, duration, h, number, show, toast} from "./ui.js";
import {at, button, count, keyed, matcher, redraw, severity, tableCondition, tableLink, text} from "./kit.js";
import {goldFreshness} from "./connector-gold.js";
import {breakable, byUrgency, compare, fullName, tableNames} from "./names.js";
import {sorting} from "./sorting.js";
import {copyProgress} from "./source.js";
import {tableQuery} from "./verification.js";
import {waitSummary, waitText} from "./wait.js";

/** @typedef {import("./kit.js").Table} Table */

// tableList fills a section. It returns {set, close}: set gets the tables whenever one has changed.
export function tableList(/** @type {HTMLElement} */ section, /** @type {{name: string, signals?: boolean}} */ connector) {
  const body = h("tbody"), none = h("p", {class: "muted"}), waits = h("p", {class: "muted"});
  const search = h("input", {type: "search", "aria-label": "Filter tables", placeholder: "Filter tables", oninput: () => draw()});
  const tools = h("div", {class: "tools-row"}, search);
  const order = sorting([{name: "Table", by: fullName}, {name: "Health", by: severity, down: true},
    {name: "Rows", class: "number", by: (t) => (t.path ? t.rows : t.events)},
    {name: "Events per second", class: "number", by: (t) => t.rate ?? 0},
    {name: "Lag", class: "number", by: (t) => t.lag}, {name: "Freshness", class: "number", by: (t) => t.delay_ms},
    {name: "Last commit", class: "number", by: (t) => t.last_commit_ms}, ...(connector.signals ? [{name: "Actions", class: "number"}] : [])], () => draw());
  const list = h("div", {class: "panel flush scroll", tabindex: "0", role: "region", "aria-label": "Tables"}, h("table", {class: "list"}, order.head, body));
  show(section, tools, list, none, waits);
  /** @type {Table[]} */
  let tables = [];
  let copies = new Map(), nameOf = tableNames([]);

  async function copyAgain(/** @type {Table} */ t) {
    const what = t.path?.includes("${") ? "all tables in " + t.path : fullName(t);
    if (!await confirm({title: `Copy ${what} again?`, action: "Copy again",
      text: "Debezium reads all its rows from the database, and pauses its other tables meanwhile. On MySQL and MariaDB, do not alter any table until it has finished."})) return;
    const route = "/sluice/v1" + at("connectors", connector.name, "source", "snapshot");
    toast((await ask(route + tableQuery([t.path ?? t.topics[0]]), {method: "POST"})).message);
  }

  const put = keyed(body, (/** @type {Table} */ first) => {
    const state = h("td"), remark = h("div", {class: "small"}), cells = [0, 1, 2, 3].map(() => h("td", {class: "number"})), commit = h("td", {class: "number"});
    const link = h("a", {href: tableLink(first), title: first.path ?? first.topics[0]});
    const element = h("tr", {}, h("td", {class: "name"}, link, remark), state, cells, commit, connector.signals && h("td", {class: "number"},
      button("Copy again…", "operator", () => copyAgain(first), {class: "quiet", "aria-label": `Copy again: ${fullName(first)}`})));
    return {element, set(/** @type {Table} */ t) {
      const copy = t.topics?.map((topic) => copies.get(topic)).find(Boolean);
      const inputs = (t.reads ?? t.topics ?? []).join(", ");
      redraw(link, nameOf(t), () => breakable(nameOf(t)));
      redraw(state, [t.abandoned, t.health], () => tableCondition(t));
      redraw(remark, [t.trouble, t.notices, t.dead_letters, t.topics, copy, t.wait?.behind && t.wait], () => [
        (!t.path || inputs !== fullName(t)) && h("div", {class: "muted clamp"}, t.path ? "from " + inputs : "bronze only"), copy && copyProgress(copy),
        t.wait?.behind && h("div", {class: "muted"}, waitText(t.wait)),
        h("div", {class: "error clamp"}, [t.dead_letters && count(t.dead_letters, "dead letter"), t.notices && count(t.notices, "notice"), t.trouble]
          .filter(Boolean).join(" · "))]);
      const figures = [number(t.path ? t.rows : t.events), t.rate ? number(t.rate) : "–",
        number(t.state === "RUNNING" ? t.lag : null), t.reads ? goldFreshness(t) : t.delay_ms ? duration(t.delay_ms) : "–"];
      cells.forEach((cell, i) => text(cell, figures[i]));
      redraw(commit, t.last_commit_ms, () => (t.last_commit_ms ? ago(t.last_commit_ms) : "–"));
    }};
  }, (t) => t.path ?? "topic " + t.topics[0]);

  function draw() {
    const matches = matcher(search.value);
    const shown = tables.filter((t) => matches([t.path, t.topics, t.health].join(" ")))
      .sort((a, b) => byUrgency(a, b) || compare(fullName(a), fullName(b)));
    nameOf = tableNames(tables);
    put(order.sorted(shown));
    [tools.hidden, list.hidden, none.hidden] = [tables.length < 10, shown.length === 0, shown.length > 0];
    text(waits, waitSummary(tables.flatMap((t) => t.wait ?? [])));
    text(none, tables.length ? "No table matches." : "No tables yet. They appear when the connector runs and has found its input.");
  }

  // The sources of the topics know how far their snapshots are. One that does not answer shows that on its own page.
  const timer = setInterval(async () => {
    if (document.hidden) return;
    const sources = [...new Set(tables.map((t) => t.source).filter(Boolean))];
    const all = await Promise.all(sources.map((s) => ask("/sluice/v1" + at("connectors", s, "source")).catch(() => ({tables: []}))));
    copies = new Map(all.flatMap((s) => s.tables).filter((t) => t.state === "copying" || t.state === "waiting").map((t) => [t.topic, t]));
    if (sources.length) draw();
  }, 2000);
  return {set(/** @type {Table[]} */ now) { tables = now; draw(); }, close: () => clearInterval(timer)};
}
