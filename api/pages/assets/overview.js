// @ts-check
// The overview: what needs attention, the figures of the last hour, the flow of data, and the nodes.
import {badge, bytes, compact, duration, h, notice, number, show} from "./ui.js";
import {board, count, entries, joinMirrors, limits, main, redraw, severity, tableLink, text} from "./kit.js";
import {absence} from "./absence.js";
import {attention, hasOwnProblem} from "./attention.js";
import {everyStep, figure, holdup} from "./figure.js";
import {flow} from "./flow.js";
import {byUrgency, fullName, late, tableNames} from "./names.js";

/** @type {import("./figure.js").Point[]} */
let history = [];
let disk; // undefined until the node has answered, and null if its lake is not a directory

const alarms = h("div", {class: "group-list", hidden: true});
const verdict = h("section", {class: "verdict", role: "status"}), problems = attention(5), picture = flow(), nodes = h("ul", {class: "nodes"});
const rate = figure("Events per second", (t) => t.rate, (n) => (n < 10000 ? number(n < 100 ? n : Math.round(n)) : compact(n)), 10);
const lag = figure("Lag", (t) => (t.lag_unknown ? undefined : t.lag), (n) => (n < 100000 ? number(n) : compact(n)), 100);
const freshness = figure("Freshness", (t) => t.delay_ms, (n) => (n ? duration(n) : "No delay"), 2000);
const retained = figure("Retained WAL", (t) => t.logs && Object.values(t.logs).reduce((n, log) => n + log.retained_bytes, 0), bytes, 1 << 20);
const cost = figure("Cost per day", (t) => t.store_dollars_a_day, (n) => "$" + n.toFixed(2), 0.1), space = diskUse();
const start = h("section", {class: "panel start", hidden: true}, h("h2", {}, "No connectors yet"),
  h("p", {class: "muted"}, "A connector keeps tables in the lake current. Where are your changes?"),
  h("div", {class: "grid"}, [["LakehouseSink", "In Kafka topics", "Change events or plain rows. See the columns before you create anything."],
    ["PostgresSource", "In PostgreSQL", "Copy its tables, and then follow their changes."],
    ["MySQLSource", "In MySQL or MariaDB", "Copy its tables, and then follow their changes."],
    ["MongoSource", "In MongoDB", "Copy its collections, and then follow their changes."]]
    .map(([kind, name, more]) => h("a", {class: "panel card", href: "/console/create?class=" + kind}, h("b", {}, name), h("small", {}, more)))));
const running = h("div", {class: "group-list", hidden: true}, h("div", {class: "stats"}, [rate, lag, freshness, retained, space, cost].map((f) => f.element)),
  picture.element);

let all = new Map(), doubt = "";
const {live, lost} = board({of: "connector,table,node,total,problem"}, (now) => { all = now; draw(); }, (why) => { doubt = why; draw(); });

show(main, h("div", {class: "head"}, h("h1", {}, "Overview"), live, h("a", {class: "button primary", href: "/console/create"}, "New connector")),
  lost, limits("operator"), alarms, verdict, problems.element, start, running,
  h("section", {class: "group-list"}, h("h2", {}, "Nodes"), nodes));

everyStep("/sluice/v1/history", (points) => { history = points; draw(); });
everyStep("/sluice/v1/disk", (now) => { disk = now; draw(); });

function draw() {
  const total = all.get("total/all");
  if (!total) return;
  const connectors = entries(all, "connector"), tables = entries(all, "table"), members = entries(all, "node");
  const texts = entries(all, "problem").map((p) => p.text);
  const away = !doubt && absence(members);
  alarms.hidden = texts.length === 0 && !away;
  redraw(alarms, [texts, away.textContent], () => [texts.map((t) => notice(t, "bad")), away]);
  start.hidden = connectors.length > 0;
  verdict.hidden = running.hidden = connectors.length === 0;
  const ill = causes(connectors, tables), nameOf = distinctNames(tables);
  judge(ill, connectors, tables, members, nameOf);
  problems.set(ill);
  figures(total, connectors, tables, nameOf);
  picture.set(connectors, tables);
  redraw(nodes, members, () => members.map((n) => h("li", {}, h("a", {class: "panel card", href: "/console/map"},
    h("span", {class: "row"}, h("b", {}, n.id), badge(!n.alive ? "Away" : n.unfit ? "Unfit" : n.draining ? "Drained" : "Up", !n.alive || n.unfit ? "bad" : n.draining ? "wait" : "ok")),
    h("small", {}, [count(n.tasks, "task"), n.load && `CPU ${n.load.cpu_percent} %`, n.leader && "leader", n.zone, n.version].filter(Boolean).join(" · ")),
    n.unfit && h("small", {class: "error"}, n.unfit)))));
}

// distinctNames returns a function that names a table briefly, or in full if another one has the same short name.
function distinctNames(tables) {
  const short = tableNames(tables), alike = Map.groupBy(tables, (t) => short(t));
  return (t) => (alike.get(short(t)).length > 1 ? fullName(t) : short(t));
}

// causes returns the connectors that are not healthy, without those that have only inherited the problem of another one among them.
function causes(connectors, tables) {
  const ill = connectors.filter((c) => severity(c) > 0);
  const culprits = new Set(ill.filter(hasOwnProblem).map((c) => c.name));
  const illTables = Map.groupBy(tables.filter((t) => severity(t) > 0), (t) => t.connector);
  const inherited = (c) => {
    const affected = illTables.get(c.name) ?? [];
    return !hasOwnProblem(c) && affected.length > 0 && affected.every((t) => culprits.has(t.upstream));
  };
  return ill.filter((c) => !inherited(c));
}

function figures(total, connectors, tables, nameOf) {
  const sources = connectors.filter((c) => c.log), logs = Object.fromEntries(sources.map((c) => [c.name, c.log]));
  const now = {...total, ms: Date.now() - board.ahead, logs: sources.length > 0 ? logs : undefined};
  const points = [...history.filter((t) => t.ms < now.ms), now];
  const halted = tables.filter((t) => t.state !== "RUNNING" || severity(t) >= 2 || t.behind && !t.abandoned).length;
  const without = halted > 0 && `${count(halted, "table")} may be stale`;
  const slowest = total.delay_ms > 0 && tables.find((t) => t.delay_ms === total.delay_ms), busy = tables.filter((t) => t.rate > 0).length;
  const limited = slowest?.wait?.cause === "cost-limit" ? ", paced by commit.cost.limit" : "";
  rate.set(points, busy > 0 ? "into " + count(busy, "table") : tables.some((t) => t.wait) ? "records wait for their commits" : "no table is changing", false);
  lag.set(points, without || "records not in tables yet", !!without);
  freshness.set(points, without || (slowest ? "slowest: " + nameOf(slowest) + limited : "of the slowest table"), !!without);

  const held = sources.find((c) => c.log.held_by)?.log.held_by, postgres = connectors.filter((c) => c.source && /postgres/i.test(c.class));
  const unmeasured = postgres.find((c) => c.state !== "RUNNING");
  const topicName = (topic) => tables.filter((t) => t.topics?.includes(topic)).map(nameOf)[0] ?? topic;
  retained.element.hidden = postgres.length === 0;
  retained.set(points, held ? holdup(held, topicName) : unmeasured ? `grows while ${unmeasured.name} does not run` : "kept by PostgreSQL",
    !!(held || unmeasured));

  space.set(disk);
  cost.element.hidden = disk !== null && total.store_dollars_a_day === 0; // a connector may have a lake of its own in object storage
  const burst = total.store_burst_writes_a_day ?? 0;
  const remark = burst > total.store_writes_a_day / 10 ? `of which ${compact(burst)} are a burst` : "at this pace";
  cost.set(points, `${compact(total.store_writes_a_day)} writes to the store, ${remark}; Amazon's prices`, false);
}

// diskUse shows the size of a lake in a directory, and how full its disk is.
function diskUse() {
  const value = h("b", {}), note = h("small", {}), lake = h("i", {class: "lake"}), other = h("i", {}), used = h("span", {}), size = h("span", {});
  const element = h("section", {class: "panel stat"}, h("h2", {}, "Lake on disk"), value, note,
    h("div", {class: "capacity", "aria-hidden": "true"}, lake, other), h("p", {class: "axis"}, used, size));
  return {element, set(d) {
    element.hidden = !d;
    if (!d) return;
    const share = (n) => (d.bytes > 0 ? Math.max(0, 100 * n / d.bytes) : 0), full = share(d.bytes - d.free_bytes);
    text(value, (d.partial ? "≥ " : "") + bytes(d.lake_bytes));
    text(note, d.bytes === 0 ? "including old versions" : `${d.nearly_full ? "only " : ""}${bytes(d.free_bytes)} free`);
    note.className = d.nearly_full ? "error" : "muted";
    lake.style.width = share(d.lake_bytes) + "%";
    other.style.width = Math.max(0, full - share(d.lake_bytes)) + "%";
    text(used, d.bytes > 0 ? `disk ${Math.round(full)}% full` : "");
    text(size, d.bytes > 0 ? bytes(d.bytes) : "");
  }};
}

// named returns links to the first few tables, and the number of the others: "a, b and 3 more tables".
function named(tables, nameOf) {
  const parts = tables.slice(0, tables.length > 3 ? 2 : 3).map((t) => h("a", {href: tableLink(t)}, nameOf(t)));
  if (parts.length < tables.length) parts.push(h("a", {href: "/tables"}, count(tables.length - parts.length, "more table")));
  return parts.flatMap((part, i) => (i === 0 ? [part] : [i === parts.length - 1 ? " and " : ", ", part]));
}

// judge says in a sentence whether the tables can be trusted, and names those that cannot. It is green only if that is known.
function judge(ill, connectors, tables, members, nameOf) {
  const worst = Math.max(0, ...connectors.map(severity)), away = members.filter((n) => !n.alive).length;
  const affected = tables.filter((t) => severity(t) > 0).sort(byUrgency), behind = tables.filter(late);
  const joined = joinMirrors(connectors), mirrors = joined.filter((c) => c.mirror_sink).length, others = joined.length - mirrors;
  const needy = joinMirrors(ill).length, noun = ill.every((c) => c.mirror_sink || c.mirror_source) ? "mirror" : "connector";
  const [kind, ...words] = doubt ? ["wait", "The state is not known"]
    : ill.length > 0 ? [worst >= 2 ? "bad" : "wait", `${count(needy, noun)} ${needy === 1 ? "needs" : "need"} attention`,
      affected.length > 0 && [", which affects ", named(affected, nameOf)]]
    : away ? ["wait", `${count(away, "node")} ${away === 1 ? "is" : "are"} away`]
    : behind.length > 0 ? ["wait", named(behind, nameOf), ` ${behind.length === 1 ? "is" : "are"} more than a minute behind`]
    : ["ok", mirrors > 0 ? "Everything is healthy" : "All connectors are healthy"];
  const heading = h("h2", {}, words);
  const more = [mirrors && count(mirrors, "mirror"), others && count(others, "connector"), count(tables.length, "table"), count(members.length, "node")]
    .filter(Boolean).join(" · ");
  verdict.className = "verdict " + kind;
  main.classList.toggle("unknown", doubt !== "");
  redraw(verdict, [heading.textContent, more], () => [heading, h("span", {}, more)]);
}
