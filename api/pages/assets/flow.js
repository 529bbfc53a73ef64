// @ts-check
// The flow of data as a picture: from databases and topics through bronze and silver to gold and dashboards.
import {ask, compact, duration, h, number} from "./ui.js";
import {at, count, keyed, matcher, redraw, severity, svg, tableLink, text} from "./kit.js";
import {breakable, byUrgency, caughtUp, compare, fullName, tableNames} from "./names.js";

/** @typedef {import("./kit.js").Table} Table */
/** @typedef {import("./kit.js").Connector} Connector */
/** @typedef {{id: string, column: number, name: string, title?: string, note: string, href: string, kind: string, rows?: number[]}} Box */
/** @typedef {{from: string, to: string, kind: string}} Arrow */

const titles = ["Source", "Bronze", "Silver", "Gold", "Dashboards"];
// Columns without boxes are left out, and the others share the width in these proportions.
const widths = [4, 6, 6, 4.5, 3.2];
const databases = {PostgresSource: "PostgreSQL", MySQLSource: "MySQL", MongoSource: "MongoDB"};
// A column has at most this many boxes. The tables that do not get one of their own share one.
const room = 10;

export function flow() {
  const search = h("input", {type: "search", "aria-label": "Find in the flow", placeholder: "Find a table", oninput: () => draw()});
  const lists = titles.map((t) => h("ul", {"aria-label": t})), lines = svg("svg", {"aria-hidden": "true"});
  const canvas = h("div", {class: "flow"}, lines, titles.map((t, i) => h("div", {class: "stage"}, h("h3", {}, t), lists[i])));
  const element = h("section", {class: "panel group-list"}, h("div", {class: "head"}, h("h2", {}, "Flow"), h("div", {}, search)), canvas);
  const columns = lists.map((list) => keyed(list, box, (/** @type {Box} */ b) => b.id));
  const arrows = keyed(lines, arrow, (/** @type {Arrow} */ a) => a.from + "\n" + a.to);
  let connectors = [], tables = [], dashboards = [], boxes = new Map();

  function draw() {
    const plan = layout(connectors, tables, dashboards, matcher(search.value));
    canvas.style.setProperty("--rows", plan.rows);
    const used = lists.map((_, i) => i === 0 || plan.boxes.some((b) => b.column === i));
    lists.forEach((list, i) => { list.parentElement.hidden = !used[i]; });
    canvas.style.gridTemplateColumns = widths.filter((_, i) => used[i]).map((w) => `minmax(0, ${w}fr)`).join(" ");
    boxes = new Map(columns.flatMap((put, i) => [...put(plan.boxes.filter((b) => b.column === i))]));
    arrows(plan.arrows);
  }

  function arrow() {
    const path = svg("path", {});
    return {element: path, set(/** @type {Arrow} */ a) {
      const [from, to, all] = [boxes.get(a.from).element, boxes.get(a.to).element, canvas].map((e) => e.getBoundingClientRect());
      const [x1, y1, y2] = [from.right - all.left, from.top + from.height / 2 - all.top, to.top + to.height / 2 - all.top];
      const beside = to.left < from.right; // a gold table that reads another
      const x2 = (beside ? to.right : to.left) - all.left, bend = beside ? x1 + 24 : x2 - Math.min(40, (x2 - x1) / 2);
      const turn = beside ? x1 : Math.max(x1, 2 * bend - x2);
      // An arrow that skips gold passes above a table in its way, or it would seem to lead there.
      const inWay = [...lists[3].children].map((e) => e.getBoundingClientRect())
        .find((r) => r.left > from.right && r.right < to.left && r.top < y1 + all.top && y1 + all.top < r.bottom);
      const y = inWay ? inWay.top - all.top - 4 : y1;
      const detour = inWay ? `C${x1 + 12},${y1} ${x1 + 12},${y} ${x1 + 24},${y}` : "";
      path.setAttribute("d", `M${x1},${y1}${detour}H${turn}C${bend},${y} ${bend},${y2} ${x2},${y2}`);
      path.setAttribute("class", a.kind);
    }};
  }

  new ResizeObserver(() => draw()).observe(canvas);
  ask("/sluice/v1/dashboards").then((all) => { dashboards = all; draw(); }, () => { /* who may not query sees no dashboards */ });
  return {element, set(/** @type {Connector[]} */ c, /** @type {Table[]} */ t) { [connectors, tables] = [c, t]; draw(); }};
}

function box() {
  const name = h("b", {}), note = h("small", {}), link = h("a", {}, name, note);
  const element = h("li", {}, link);
  return {element, set(/** @type {Box} */ b) {
    element.style.gridRow = b.rows?.join(" / ") ?? "";
    Object.assign(link, {href: b.href, className: "box " + b.kind, title: b.title ?? b.name});
    redraw(name, b.name, () => breakable(b.name));
    text(note, b.note);
  }};
}

const sum = (list, of) => list.reduce((n, x) => n + (of(x) ?? 0), 0);
const kindOf = (list) => ["ok", "wait", "bad", "bad"][Math.max(0, ...list.map(severity))];
const originOf = (/** @type {Table} */ t) => t.source ?? t.connector;
const rateOf = (list) => { const n = sum(list, (t) => t.rate); return n > 0 && (n < 100 ? number(Math.round(n * 10) / 10) : compact(n)) + "/s"; };
const short = (n, noun) => (n < 1000 ? count(n, noun) : `${compact(n)} ${noun}s`);
const words = (...parts) => parts.filter(Boolean).join(" · ");

// trouble says in a word or two what is wrong with some tables or connectors, or returns false.
function trouble(list) {
  const ill = list.filter((t) => severity(t) > 0), t = ill[0];
  if (!t) return list.length === 1 && !!list[0].abandoned && "abandoned";
  if (list.length > 1) return `${ill.length} not healthy`;
  if (severity(t) >= 2) return t.health;
  if (t.behind) return "may be stale";
  return t.state !== "RUNNING" ? t.state.toLowerCase() : t.dead_letters ? count(t.dead_letters, "dead letter") : t.notices ? count(t.notices, "notice") : "waits";
}

// progress says how far some tables are behind, or returns false if that is too little to matter.
function progress(/** @type {Table[]} */ list) {
  const waiting = list.filter((t) => !caughtUp(t));
  if (waiting.length === 0) return !trouble(list) && "up to date";

  const delay = Math.max(...waiting.map((t) => t.delay_ms ?? 0)), lag = sum(waiting, (t) => t.lag);
  return delay > 10000 ? `${duration(delay)} behind` : lag > 1000 && `lag ${compact(lag)}`;
}

/**
 * groups divides tables among the boxes of a column. Those that are not healthy get their own first, then busy ones, those that others read,
 * and large ones. The others are grouped by connector, or all together.
 * @param {Table[]} tables @param {Set<string>} read @returns {Table[][]}
 */
function groups(tables, read) {
  const together = (a, b) => compare(originOf(a), originOf(b)), byName = (a, b) => compare(fullName(a), fullName(b));
  if (tables.length <= room) return tables.sort((a, b) => together(a, b) || severity(b) - severity(a) || byName(a, b)).map((t) => [t]);
  tables.sort((a, b) => byUrgency(a, b) || Number(read.has(b.path)) - Number(read.has(a.path)) || (b.rows ?? 0) - (a.rows ?? 0) || byName(a, b));
  const connectors = new Set(tables.map((t) => t.connector)).size, few = connectors <= 3, own = room - (few ? connectors : 1);
  const boxes = [...tables.slice(0, own).map((t) => [t]), ...Map.groupBy(tables.slice(own), (t) => few && t.connector).values()];
  // A source spans the rows of its tables, so these must be adjacent. Sources keep the order of their most urgent tables.
  const origins = [...new Set(tables.map(originOf))], mixed = (list) => list.some((t) => originOf(t) !== originOf(list[0]));
  const place = (list) => (mixed(list) ? origins.length : origins.indexOf(originOf(list[0])));
  return boxes.sort((a, b) => place(a) - place(b));
}

/**
 * layout returns the boxes and arrows of the tables that match. The first three columns share their rows, so that arrows stay straight.
 * @param {Connector[]} connectors @param {Table[]} all @param {{name: string, title: string, reads?: string[]}[]} dashboards
 * @param {(about: string) => boolean} matches @returns {{boxes: Box[], arrows: Arrow[], rows: number}}
 */
function layout(connectors, all, dashboards, matches) {
  const tables = all.filter((t) => matches([t.path, t.connector, t.source, t.topics, t.reads].join(" ")));
  const nameOf = tableNames(all);
  const byName = new Map(connectors.map((c) => [c.name, c])), read = new Set([...all, ...dashboards].flatMap((t) => t.reads ?? []));
  const boxes = new Map(), arrows = new Map(), boxOf = new Map();
  let row = 1;
  const add = (id, column, b) => { boxes.set(id, {id, column, ...b, rows: column < 3 ? [boxes.get(id)?.rows[0] ?? row, row + 1] : undefined}); return id; };
  const join = (from, to, list, moves) => {
    if (from && from !== to) arrows.set(from + "\n" + to, {from, to, kind: kindOf(list) === "bad" ? "bad" : moves ? "moves" : ""});
  };
  const together = (list) => "/tables?q=" + encodeURIComponent(list.every((t) => t.connector === list[0].connector) ? list[0].connector : "");
  const tableBox = (list, column) => {
    const t = list[0], one = list.length === 1;
    const id = add(`${column} ${one ? t.path : "more"} ${t.connector}`, column, {
      name: one ? nameOf(t) : count(list.length, "more table"), title: one ? t.path : undefined,
      href: one ? tableLink(t) : together(list), kind: kindOf(list) + (one ? "" : " many"),
      note: words(trouble(list), list.some((x) => x.rows != null) && short(sum(list, (x) => x.rows), "row"), progress(list))});
    for (const x of list) boxOf.set(x.path, id);
    return id;
  };
  const source = (c, list) => add("database " + c.name, 0, {name: c.name, href: at("console", "connectors", c.name), kind: kindOf([c]),
    note: words(databases[c.class] ?? "Database", trouble([c]), rateOf(list))});

  const fed = tables.filter((t) => !t.reads);
  for (const list of groups(fed, read)) {
    const t = list[0], origin = byName.get(originOf(t)), siblings = fed.filter((x) => originOf(x) === originOf(t)), moves = !!rateOf(list);
    const topics = new Set(list.flatMap((x) => x.topics ?? [])), origins = new Set(list.map(originOf));
    const from = origins.size > 1 || !origin ? add("origins", 0, {name: count(origins.size, "connector"), href: "/console", kind: "many", note: words(rateOf(list))})
      : origin.source ? source(origin, siblings) : add("topics " + origin.name, 0, {name: origin.name, href: at("console", "connectors", origin.name),
        kind: kindOf([origin]), note: trouble([origin]) || words(origin.class === "EventStore" ? "Event store" : "Kafka", rateOf(siblings))});
    let last = from;
    const skipsBronze = list.every((x) => x.no_bronze) || (origins.size === 1 && byName.get(t.connector)?.class === "EventStore");
    if (!skipsBronze) {
      last = add(`bronze ${t.connector} ${t.path} ${[...topics][0]}`, 1, {name: topics.size === 1 ? nameOf(t, [...topics][0]) : count(topics.size, list.every((x) => x.source) ? "table" : "topic"),
        title: topics.size === 1 ? [...topics][0] : undefined,
        href: topics.size === 1 ? "/tables?q=" + encodeURIComponent([...topics][0]) : together(list), kind: topics.size > 1 ? "many" : "",
        note: words(list.some((x) => x.events != null) && short(sum(list, (x) => x.events), "event"), rateOf(list))});
      join(from, last, list, moves);
    }
    if (list.some((x) => x.path)) join(last, tableBox(list.filter((x) => x.path), 2), list, moves);
    row++;
  }
  for (const c of connectors.filter((c) => c.source && matches(c.name) && !all.some((t) => t.source === c.name)).slice(0, room)) {
    source(c, []);
    row++;
  }

  const gold = groups(tables.filter((t) => t.reads), read).map((list) => ({list, id: tableBox(list, 3)}));
  const recent = (list) => list.some((t) => Date.now() - (t.last_commit_ms ?? 0) < 15000);
  for (const {list, id} of gold) for (const path of list.flatMap((t) => t.reads)) join(boxOf.get(path), id, list, recent(list));

  const shown = dashboards.filter((d) => matches([d.name, d.title, d.reads].join(" ")));
  for (const [i, d] of shown.entries()) {
    const id = i < room - 1 || shown.length === room ? add("dashboard " + d.name, 4, {name: d.title, note: count(d.tiles, "tile"), href: at("dashboards", d.name), kind: ""})
      : add("dashboards", 4, {name: count(shown.length - room + 1, "more dashboard"), note: "", href: "/dashboards", kind: "many"});
    for (const path of d.reads ?? []) join(boxOf.get(path), id, [], false);
  }
  return {boxes: [...boxes.values()], arrows: [...arrows.values()], rows: Math.max(1, row - 1)};
}
