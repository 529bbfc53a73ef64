// Draws the rows of a query as a number, a table or a chart. What a drawing cannot show is named below it.
import {h, number, show} from "./ui.js";
import {chart, moment, withUnit} from "./chart.js";
import {cell, valueText} from "./value.js";

/**
 * @typedef {{name: string, kind: "number"|"time"|"text"}} Column
 * @typedef {{title?: string, chart: string, width?: number, unit?: string, x?: string, y?: string, by?: string, sql?: string}} Tile
 * @typedef {object} Result
 * @property {Column[]} columns
 * @property {Record<string, any>[]} rows
 * @property {string} [x]
 * @property {string[]} [measures]
 * @property {string} [by]
 * @property {number} [from] a chart over time begins here, in seconds since 1970
 */

/**
 * view draws results into an element.
 * @param {HTMLElement} body
 * @param {Tile} tile
 * @returns {{set(result: Result): void, remove?(): void}}
 */
export const view = (body, tile) => ({number: figure, table}[tile.chart] ?? plotted)(body, tile);

const nothing = (text = "No rows yet") => h("p", {class: "muted nothing"}, text);
const count = (n) => (n === 1 ? "One row" : number(n) + " rows");

function figure(body, t) {
  return {set({columns: [first, ...others], rows}) {
    if (rows.length === 0) { show(body, nothing()); return; }
    const v = rows[0][first.name];
    show(body, h("p", {class: "figure", title: valueText(v)}, first.kind === "number" ? withUnit(v, t.unit) : cell(v)),
      others.length > 0 && h("p", {class: "legend"},
        others.map((c) => h("span", {}, c.name, " ", h("b", {}, cell(rows[0][c.name]))))),
      rows.length > 1 && h("p", {class: "omitted"}, `The first of ${number(rows.length)} rows`));
  }};
}

/** identifies reports whether a column with numbers has identifiers rather than amounts. @param {string} name */
export const identifies = (name) => /(^|_)(id|no|year|version|offset)$/i.test(name);

const label = (v) => (v === null ? "NULL" : valueText(v));

const mostRows = 500; // in a table

function table(body, t) {
  // The element is reused when its rows change. That preserves the focus and the scroll position.
  const scroll = h("div", {class: "scroll", tabindex: "0", role: "group", "aria-label": t.title || "Table"});
  return {set({columns, rows}) {
    if (rows.length === 0) { show(body, nothing()); return; }
    const kind = (c) => (c.kind === "text" ? {} : {class: c.kind});
    show(scroll, h("table", {},
      rows.length > mostRows && h("caption", {}, `The first ${mostRows} of ${number(rows.length)} rows`),
      h("thead", {}, h("tr", {}, columns.map((c) => h("th", {scope: "col", ...kind(c)}, c.name)))),
      h("tbody", {}, rows.slice(0, mostRows).map((r) => h("tr", {}, columns.map((c) => {
        const text = label(r[c.name]);
        return h("td", {...kind(c), title: text.length > 30 && text}, cell(r[c.name]));
      }))))));
    if (!scroll.isConnected) show(body, scroll);
  }};
}

function plotted(body, t) {
  let plot = null;
  const canvas = h("div", {class: "plot", "aria-hidden": "true"}), legend = h("p", {class: "legend"}), read = h("p", {class: "hidden"});
  const omitted = h("p", {class: "omitted"});
  return {
    remove: () => plot?.remove(),
    set(now) {
      if (now.rows.length === 0) { show(body, nothing()); return; }
      const hasLongIDs = now.rows.some((r) => /^-?\d{16,}$/.test(r[now.x])); // As places on an axis, neighbors would fall together.
      const kind = hasLongIDs ? "text" : now.columns.find((c) => c.name === now.x).kind, time = kind === "time";
      const data = series(now, kind);
      omitted.textContent = [
        data.placeless > 0 && `${count(data.placeless)} not drawn: ${now.x} is NULL.`,
        data.covered > 0 && `${count(data.covered)} not drawn: another has the same ${now.x}${now.by ? " and " + now.by : ""}. ` +
          (now.by ? "Group the rows." : "Group the rows, or split them by a column."),
      ].filter(Boolean).join(" ");
      if (data.x.length === 0) { show(body, nothing(now.from ? "No rows in this time range" : "No data to display"), omitted); return; }
      if (!canvas.isConnected) show(body, canvas, legend, omitted, read);
      plot ??= chart(canvas, {kind: t.chart, time, unit: t.unit});
      plot.set(data);
      legend.hidden = data.names.length < 2;
      show(legend, data.names.map((n, i) => h("span", {class: "key series-" + ((i % 8) + 1)}, n, data.right[i] && " (right axis)")));
      read.textContent = said(data, time, t.unit); // describes the chart for screen readers
    },
  };
}

// A measure gets the right axis if the largest one is more than dwarfed times as large: it would look like zero.
const dwarfed = 15;

/**
 * series converts rows to one list of heights for each measure and each value of the column "by". It counts the rows that have no place on
 * the axis, and those that are covered by a later row.
 * @param {Result} result
 * @param {Column["kind"]} kind of x
 */
function series({rows, x, measures, by, from}, kind) {
  const places = new Set(), groups = new Map(), peaks = measures.map(() => 0);
  let placeless = 0, covered = 0;
  for (const r of rows) {
    if (r[x] === null && kind !== "text") { placeless++; continue; }
    const at = kind === "text" ? label(r[x]) : kind === "time" ? Date.parse(utc(r[x])) / 1000 : Number(r[x]);
    const lasts = /^[\d-]+$/.test(r[x]) ? 86400 : 0; // A date is in the range if any part of its day is.
    if (kind === "time" && from && at + lasts < from) continue;
    const group = by ? label(r[by]) : "", heights = measures.map((m) => (r[m] === null ? null : Number(r[m])));
    places.add(at);
    if (!groups.has(group)) groups.set(group, new Map());
    if (groups.get(group).has(at)) covered++;
    groups.get(group).set(at, heights);
    heights.forEach((v, i) => { peaks[i] = Math.max(peaks[i], Math.abs(v) || 0); });
  }
  const all = [...places];
  if (kind !== "text") all.sort((a, b) => a - b);
  const lines = [...groups.keys()].sort().flatMap((group) => measures.map((m, i) => ({ // sorted, so that each keeps its colour
    name: !by ? m : measures.length === 1 ? group : `${group} · ${m}`,
    heights: all.map((at) => groups.get(group).get(at)?.[i] ?? null),
    right: peaks[i] > 0 && peaks[i] * dwarfed < Math.max(...peaks),
  })));
  return {
    x: all, names: lines.map((l) => l.name), series: lines.map((l) => l.heights), right: lines.map((l) => l.right), placeless, covered,
    zone: kind === "time" && rows.some((r) => hasZone.test(r[x])) ? " UTC" : "",
  };
}

const hasZone = /[T ].*(Z|[+-]\d\d:?\d\d)$/;

// utc reads the times that nodes write. Charts are in UTC, so a date or a timestamp without a zone is drawn as it is written.
function utc(text) {
  const iso = text.replace(" ", "T");
  return hasZone.test(iso) || !iso.includes("T") ? iso : iso + "Z";
}

function said({x, names, series, zone}, time, unit) {
  const at = (i) => names.slice(0, 20).map((n, k) => n + " " + withUnit(series[k][i], unit)).join(", ");
  if (typeof x[0] === "string") return x.slice(0, 20).map((n, i) => n + ": " + at(i)).join("; ");
  return (time ? moment(x.at(-1), zone) : String(x.at(-1))) + ": " + at(x.length - 1);
}
