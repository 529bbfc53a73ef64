// @ts-check
// A connector that reads a database: the log that the database keeps for it, its tables, and the tools for them.
import {ask, bytes, confirm, duration, h, number, show, toast} from "./ui.js";
import {at, board, button, count, keyed, matcher, redraw, severity, stat, tableCondition, tableLink, text} from "./kit.js";
import {chooseTables} from "./database.js";
import {everyStep, figure, holdup} from "./figure.js";
import {breakable, byUrgency, commonPrefix, compare, widespread} from "./names.js";
import {sorting} from "./sorting.js";
import {lastVerified, tableQuery, verify} from "./verification.js";

/**
 * @typedef {object} Row a table as the source reports it
 * @property {string} name @property {string} [topic] @property {string} state @property {number} rows @property {number} estimated_rows
 * @property {string} [reason] @property {import("./verification.js").Verification} [verification]
 * @property {string} label its name without the common prefix
 * @property {Partial<import("./kit.js").Table>} lake the table that it feeds; it is empty if there is none
 */

const phases = {starting: "Starting", copying: "Copying tables", streaming: "Streaming", finished: "Finished"};
const broken = (/** @type {Row} */ t) => t.state === "stale" || t.state === "skipped";
const captured = (/** @type {Row} */ t) => t.state !== "skipped" && t.state !== "gone";
const rank = (/** @type {Row} */ t) => (broken(t) ? 3 : t.state === "gone" ? -1 : severity(t.lake) > 0 ? 2 : t.state === "copying" ? 1 : 0);
const rowsOf = (/** @type {Row} */ t) => t.lake.rows ?? (captured(t) ? t.rows : null);

// copyProgress shows how far the snapshot of a table is. Without an estimate the bar has no value.
export function copyProgress(t) {
  const known = t.estimated_rows > t.rows;
  return h("div", {class: "row"}, h("progress", {"aria-label": "Snapshot of " + t.name, max: known && t.estimated_rows, value: known && t.rows}),
    t.state === "waiting" ? "waits for its snapshot" : `${number(t.rows)}${known ? " of about " + number(t.estimated_rows) : ""} rows copied`);
}

/**
 * sourceSection fills a section. It returns {set, close}: set gets the tables of the lake that the source feeds, whenever one has changed.
 * @param {HTMLElement} section @param {import("./kit.js").Connector} connector
 */
export function sourceSection(section, {name: source, class: kind}) {
  const own = "/sluice/v1" + at("connectors", source, "source");
  const facts = h("div", {class: "stats plain"}), silent = h("p", {class: "muted"}, "Loading the task status…");
  const log = figure("Retained WAL", (p) => p.logs?.[source]?.retained_bytes, bytes, 1 << 20);
  log.element.hidden = !/postgres/i.test(kind); // the other databases keep their logs for a fixed time
  const search = h("input", {type: "search", "aria-label": "Filter tables", placeholder: "Filter: name, health", oninput: () => draw()});
  const verifyShown = button("Verify all", "operator", () => verify(source, search.value.trim() ? shown.filter(captured).map((t) => t.name) : []),
    {title: "Compare every row with the database"});
  const order = sorting([{name: "Table", by: (t) => t.label}, {name: "Health", by: rank, down: true}, {name: "Rows", class: "number", by: rowsOf},
    {name: "Events per second", class: "number", by: (t) => t.lake.rate ?? 0},
    {name: "Verified", class: "number", by: (t) => t.verification?.verified_ms ?? 0}, {name: "Actions"}], () => draw());
  const body = h("tbody"), none = h("p", {class: "muted", role: "status"});
  const list = h("div", {class: "panel flush scroll", tabindex: "0", role: "region", "aria-label": "Tables"}, h("table", {class: "list"}, order.head, body));
  show(section, h("div", {class: "source"}, facts, log.element), silent, h("div", {class: "tools-row"}, search,
    h("div", {class: "row end"}, verifyShown, button("Choose tables…", "operator", () => chooseTables(source, kind)))), list, none);
  let status = null, fed = new Map(), history = [], timer = null, ended = false, terse = false;
  /** @type {Row[]} */
  let shown = [];

  async function copyAgain(/** @type {string} */ table) {
    if (!await confirm({title: `Copy ${table} again?`, action: "Copy again",
      text: "The source reads all its rows from the database. The table stays readable, and changes keep arriving meanwhile."})) return;
    await ask(own + "/snapshot" + tableQuery([table]), {method: "POST"});
    toast(`${table} is being copied again.`);
  }

  const put = keyed(body, (/** @type {Row} */ {name}) => {
    const label = h("td", {class: "name"}), state = h("td"), [rows, rate, verified] = [0, 1, 2].map(() => h("td", {class: "number"}));
    const tools = h("span", {}, button("Verify", "operator", () => verify(source, [name]), {class: "quiet", "aria-label": "Verify " + name}),
      button("Copy again…", "operator", () => copyAgain(name), {class: "quiet", "aria-label": `Copy again: ${name}`}));
    return {element: h("tr", {}, label, state, rows, rate, verified, h("td", {class: "number"}, tools)), set(/** @type {Row} */ t) {
      const troubled = t.state === "streaming" && severity(t.lake) > 0, href = t.lake.connector && tableLink(t.lake);
      const remark = troubled ? !terse && (t.lake.health_reason || t.lake.trouble) : t.state !== "streaming" && t.reason;
      redraw(label, [t.label, href, remark, t.state], () => [h(href ? "a" : "b", {href, title: t.lake.path ?? name}, breakable(t.label)),
        remark && h("div", {class: "small clamp " + (broken(t) || troubled ? "error" : "muted")}, remark)]);
      const now = {health: t.lake.health ?? (broken(t) ? "attention" : "ok"), abandoned: t.state === "gone"};
      const copying = t.state === "copying" || t.state === "waiting";
      redraw(state, [now, t.state, copying && t.rows], () => [h("span", {title: t.lake.health_reason}, tableCondition(now)), copying && copyProgress(t)]);
      text(rows, number(rowsOf(t)));
      text(rate, t.lake.rate ? number(t.lake.rate) : "–");
      redraw(verified, [t.verification, t.state], () => captured(t) ? lastVerified(t.verification) : "–");
      tools.hidden = !captured(t);
    }};
  }, (t) => t.name);

  function draw() {
    const prefix = commonPrefix((status?.tables ?? []).map((t) => t.name)), matches = matcher(search.value);
    const all = (status?.tables ?? []).map((t) => ({...t, label: t.name.slice(prefix.length), lake: fed.get(t.topic) ?? {}}));
    shown = order.sorted(all.filter((t) => matches([t.name, t.state, t.state === "gone" ? "abandoned" : t.lake.health].join(" ")))
      .sort((a, b) => rank(b) - rank(a) || byUrgency(a.lake, b.lake) || compare(a.name, b.name)));
    terse = widespread(shown.map((t) => t.lake));
    put(shown);
    list.hidden = shown.length === 0;
    none.hidden = !status || shown.length > 0;
    text(none, all.length > 0 ? "No table matches." : "It reads no tables yet.");
    verifyShown.disabled = !shown.some(captured);
    text(verifyShown, search.value.trim() ? "Verify " + count(shown.filter(captured).length, "table") : "Verify all");
    facts.hidden = !status;
    if (status) show(facts, summary(status, all));
    const held = status?.held_by, now = {ms: Date.now() - board.ahead, logs: {[source]: status}};
    log.set([...history.filter((p) => p.ms < now.ms), now], held ? holdup(held, (topic) => all.find((t) => t.topic === topic)?.label ?? topic)
      : status ? "kept by the database for this source" : "not measured here while the source does not run", !!held);
  }

  async function look() {
    const answer = await ask(own).catch((e) => ({problem: e.message}));
    if (ended) return;
    status = answer.problem ? null : answer;
    text(silent, answer.problem ?? [answer.waiting && !answer.held_by && `It waits: ${answer.waiting}`,
      answer.last_gap && `The log was lost: ${answer.last_gap}`].filter(Boolean).join(" "));
    silent.hidden = silent.textContent === "";
    draw();
    timer = setTimeout(look, document.hidden ? 30000 : 2000);
  }
  look();
  const stopHistory = everyStep("/sluice/v1/history", (points) => { history = points; draw(); });

  return {
    set(/** @type {import("./kit.js").Table[]} */ tables) {
      fed = new Map(tables.flatMap((t) => (t.topics ?? []).map((topic) => [topic, t])));
      draw();
    },
    close() {
      ended = true;
      clearTimeout(timer);
      stopHistory();
    },
  };
}

function summary(status, /** @type {Row[]} */ tables) {
  const present = tables.filter((t) => t.state !== "gone"), streaming = present.filter((t) => t.state === "streaming").length;
  return [stat("Phase", status.held_by ? "Held up" : phases[status.phase] ?? status.phase),
    stat("Tables streaming", streaming === present.length ? number(streaming) : `${number(streaming)} of ${number(present.length)}`),
    stat("Replication lag", status.held_by ? bytes(status.behind_bytes) : status.lag_ms >= 1000 ? duration(status.lag_ms) : "Under 1 s"),
    stat("Events per second", number(Math.round(tables.reduce((n, t) => n + (t.lake.rate ?? 0), 0) * 10) / 10)),
    stat("Events since start", number(status.events)), stat("Position", h("code", {class: "clamp"}, status.position || "–"))];
}
