// One dashboard. A stream of events sends the rows of all tiles, and sends them again when they change.
import {ago, follow, h, linked, notice, show, title, toast} from "./ui.js";
import {parse} from "./value.js";
import {view} from "./dashboard-tile.js";

const main = document.getElementById("main");
const name = decodeURIComponent(location.pathname.split("/")[2]);
const heading = h("h1"), state = h("span", {class: "badge wait", role: "status"}, "Connecting"), content = h("div", {class: "board"});
const range = h("select", {class: "range", "aria-label": "Time range", onchange() {
  history.replaceState(null, "", "?range=" + range.value);
  open();
}});
const editing = h("button", {type: "button", onclick() {
  editing.textContent = content.classList.toggle("editing") ? "Done" : "Edit";
}}, "Edit");
const head = h("div", {class: "head"}, heading, state, h("div", {class: "row"}, range, editing)), hidden = notice("");
const silent = notice("The node does not answer, so the tiles may be out of date. The page reconnects automatically.", "bad");
const ranges = ["5m", "15m", "1h", "6h", "24h", "7d", "30d", "90d", "365d", "all"];
let tiles = [], drawn = "", stream = null;

open();
setInterval(() => { if (!document.hidden) tiles.forEach((t) => t.advance()); }, 10000);

// open follows the dashboard with the range of the address.
function open() {
  stream?.abort();
  stream = new AbortController();
  const chosen = new URLSearchParams(location.search).get("range");
  follow("/sluice/v1/dashboards/" + encodeURIComponent(name) + (chosen ? "?range=" + encodeURIComponent(chosen) : ""), {
    board,
    tile(t) {
      tiles[t.tile]?.set(t);
      if (tiles[t.tile]?.follows()) range.hidden = false;
      judge();
    },
    stale: (e) => markStale(e.stale, e.reasons),
    state(connected, why, ended) {
      if (connected) markStale([]); // a new stream names them again
      silent.hidden = connected;
      state.className = "badge " + (connected ? "ok" : "wait");
      state.textContent = connected ? "Live" : "Reconnecting";
      state.title = why ?? "";
      if (ended || !connected && !drawn) show(main, h("h1", {}, name), notice(why, "bad"));
    },
  }, stream.signal, parse);
}

/** @param {number[]} stale the tiles whose tables are not healthy @param {Record<number, string>} reasons for viewers who may see them */
function markStale(stale, reasons = {}) {
  tiles.forEach((t, i) => {
    t.warning.hidden = !stale.includes(i);
    show(t.warning, linked("May be stale or wrong: " + (reasons[i] ?? "a table of this tile needs attention")));
  });
  judge();
}

// judge calls the dashboard live only if no tile has a warning, or shows old rows because its query fails.
function judge() {
  const stale = tiles.some((t) => !t.warning.hidden || t.outdated());
  state.className = "badge " + (stale ? "wait" : "ok");
  const word = stale ? "May be stale" : "Live";
  if (state.textContent !== word) state.textContent = word;
}

function board(b) {
  const text = JSON.stringify(b);
  if (text === drawn) return; // the stream was reconnected
  if (!drawn) range.hidden = b.range === "all"; // until a tile turns out to have a time
  drawn = text;
  const focused = content.contains(document.activeElement);
  tiles.forEach((t) => t.remove?.());
  tiles = b.tiles.map((t, i) => tile(t, i, b));
  title(b.title);
  heading.textContent = b.title;
  show(range, [...new Set([...ranges, b.range])].map((r) => h("option", {value: r, selected: r === b.range}, rangeName(r))));
  editing.hidden = !b.editable;
  hidden.hidden = b.hidden === 0;
  hidden.textContent = b.hidden === 1 ? "One tile is hidden because you may not read its tables."
    : `${b.hidden} tiles are hidden because you may not read their tables.`;
  show(content, tiles.map((t) => t.element));
  if (!head.isConnected) show(main, head, silent, hidden, content);
  if (focused) editing.focus();
}

/** @param {string} r such as 24h */
function rangeName(r) {
  if (r === "all") return "All time";
  const n = parseInt(r, 10), unit = {m: "minute", h: "hour", d: "day"}[r.at(-1)];
  return n === 1 ? "Last " + unit : `Last ${n} ${unit}s`;
}

/**
 * tile returns the panel of a tile, with the functions that show rows in it.
 * @param {import("./dashboard-tile.js").Tile} t
 * @param {number} i its place
 * @param {{tiles: object[], range_seconds: number, ranged?: number[], editable?: boolean}} b the dashboard
 */
function tile(t, i, b) {
  const age = h("span", {class: "age"}), fault = h("p", {class: "notice bad", role: "alert", hidden: true});
  const body = h("div", {class: "body"}, h("p", {class: "muted"}, "…"));
  const apart = h("span", {class: "apart", hidden: true, title: "Its query has no $from, and it is not a chart over time."},
    "Ignores the time range");
  const warning = h("p", {class: "notice wait", hidden: true});
  const id = "tile-" + i, label = t.title || "Tile " + (i + 1);
  const edit = () => import("./dashboard-edit.js").then((m) => m.edit(name, b.tiles, i)).then((changed) => changed && open(),
    (e) => toast(e.message, "bad"));
  const element = h("section", {class: "panel tile " + t.chart + (t.width ? " sized" : ""), "aria-labelledby": id},
    h("header", {}, h("h2", {id}, label), age,
      b.editable && h("button", {type: "button", class: "edit", "aria-label": "Change " + label, onclick: edit}, "Change")),
    apart, warning, fault, body);
  if (t.width) element.style.setProperty("--width", t.width);
  const into = view(body, t), ranged = !!b.ranged?.includes(i);
  let last = null;
  const overTime = () => !!last?.columns?.some((c) => c.name === last.x && c.kind === "time");
  const cut = () => b.range_seconds > 0 && !ranged && overTime();
  const draw = () => into.set({...last, measures: last.measures ?? [last.y], from: cut() ? Date.now() / 1000 - b.range_seconds : 0});
  return {
    element, warning, remove: into.remove,
    outdated: () => !!last?.error && !!last.rows,
    follows: () => ranged || overTime(),
    advance() { if (last?.rows && cut()) draw(); }, // rows leave the range although the tables do not change
    set(now) {
      last = now;
      show(age, now.age_ms != null && ago(Date.now() - now.age_ms));
      fault.hidden = !now.error;
      fault.textContent = now.error ?? "";
      body.hidden = !now.rows;
      apart.hidden = !now.rows || !b.range_seconds || this.follows();
      if (now.rows) draw();
    },
  };
}
