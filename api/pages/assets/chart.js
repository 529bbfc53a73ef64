// Charts in the design of the pages: lines, areas and bars over time, numbers or names.
import uPlot from "./uplot/uPlot.min.js";
import {colour, compact, h, number, show} from "./ui.js";

/**
 * @typedef {object} Data
 * @property {(number|string)[]} x the places; those of bars may be names
 * @property {string[]} names of the series
 * @property {(number|null)[][]} series a height for each place
 * @property {boolean[]} [right] which series have their own axis, on the right
 * @property {string} zone follows each time: " UTC", or "" for dates and for times without a zone
 */

/**
 * chart draws into an element, and adapts to its size and to the theme.
 * @param {HTMLElement} into
 * @param {{kind: string, time?: boolean, unit?: string}} what kind is line, area or bar; with time, x is in seconds since 1970
 * @returns {{set(data: Data): void, remove(): void}}
 */
export function chart(into, what) {
  let plot = null, data = null;

  const draw = () => {
    plot?.destroy();
    plot = null;
    if (!data || !into.clientWidth) return;
    plot = new uPlot(options(what, data, into), [positions(data.x), ...data.series], into);
    if (performance.getEntriesByName("first-chart").length === 0) performance.mark("first-chart");
  };
  const size = new ResizeObserver(() => {
    if (!plot) draw();
    else if (plot.width !== into.clientWidth || plot.height !== into.clientHeight) {
      plot.setSize({width: into.clientWidth, height: into.clientHeight});
    }
  });
  size.observe(into);
  addEventListener("themechange", draw);

  return {
    set(next) {
      const same = plot && data && shape(next) === shape(data);
      data = next;
      if (same) plot.setData([positions(next.x), ...next.series]); else draw();
    },
    remove() { size.disconnect(); removeEventListener("themechange", draw); plot?.destroy(); },
  };
}

// shape is what the options of a plot depend on.
const shape = ({x, names, right, zone}) => JSON.stringify([names, right, zone, typeof x[0] === "string" ? x : x.length === 1]);
const positions = (x) => (typeof x[0] === "string" ? x.map((_, i) => i) : x);

function options({kind, time, unit}, data, into) {
  const line = colour("--line"), muted = colour("--muted");
  const names = typeof data.x[0] === "string" ? data.x : null;
  const font = "12px " + getComputedStyle(document.body).fontFamily;
  const axis = {stroke: muted, font, grid: {stroke: line, width: 1}, ticks: {show: false}};
  const groups = data.names.length, two = !!data.right?.includes(true);
  const scale = {range: (_, low, high) => heights(kind, low, high)}, side = {...axis, size: 52, space: 36, values: (_, at) => ticks(at)};
  // One of two axes that belongs to a single series has its colour.
  const tint = (right) => (two && data.right.indexOf(right) === data.right.lastIndexOf(right)
    ? colour(`--series-${(data.right.indexOf(right) % 8) + 1}`) : muted);
  return {
    width: into.clientWidth, height: into.clientHeight, padding: [8, two ? 0 : names || kind === "bar" ? 8 : 28, 0, 0],
    cursor: {y: false, drag: {x: false, y: false}, points: {size: 7}},
    legend: {show: false},
    tzDate: (seconds) => uPlot.tzDate(new Date(seconds * 1000), "Etc/UTC"),
    scales: {
      x: {time: !!time && !names, range: kind === "bar" ? bars : time && data.x.length === 1 ? aroundMoment : undefined},
      y: scale, right: scale,
    },
    axes: [
      {
        ...axis, grid: {show: false}, size: time && !names ? 42 : 26, space: names ? 30 : 72,
        values: (_, at, __, ___, step) => (time ? times(at, step, data.zone) : at.map(digits)),
        ...(names && {splits: () => names.map((_, i) => i), values: (u, at) => labels(names, at, u.bbox.width / devicePixelRatio)}),
      },
      {...side, stroke: tint(false)},
      ...(two ? [{...side, stroke: tint(true), scale: "right", side: 1, grid: {show: false}}] : []),
    ],
    series: [{}, ...data.names.map((name, i) => {
      const c = colour(`--series-${(i % 8) + 1}`);
      return {
        scale: data.right?.[i] ? "right" : "y",
        label: name, stroke: c, width: kind === "bar" ? 0 : 2, spanGaps: true, points: {show: data.x.length === 1},
        fill: kind === "bar" ? c : kind === "area" ? c.replace("rgb(", "rgba(").replace(")", ", 0.16)") : undefined,
        paths: kind === "bar" ? column(i, groups) : undefined,
      };
    })],
    plugins: [reader({names, time, unit, zone: data.zone})],
  };
}

// ticks writes the numbers of an axis briefly, unless that makes two of them look the same.
function ticks(at) {
  const brief = at.map(compact);
  return new Set(brief).size === at.length ? brief : at.map(digits);
}

// digits writes a place on an axis without grouping, since it may be a year or an ID.
const digits = (v) => String(Number(v.toPrecision(15)));

// aroundMoment returns the axis for a single time or date, which would otherwise span years.
function aroundMoment(u) {
  const [at] = u.data[0], room = at % 86400 === 0 ? 86400 : 3600;
  return [at - room, at + room];
}

// heights returns a range that begins at zero, unless a line is far from it.
function heights(kind, low, high) {
  if (low == null) return [0, 1];
  if (kind !== "line" || low < (high - low) * 2) low = Math.min(0, low);
  high = Math.max(high, kind === "line" ? high : 0);
  const room = (high - low || Math.abs(high) || 1) * 0.08;
  return [low === 0 ? 0 : low - room, high === 0 ? 0 : high + room];
}

// bars adds half a column before the first and behind the last.
function bars(u) {
  const at = u.data[0];
  const step = at.length > 1 ? Math.min(...at.slice(1).map((v, i) => v - at[i])) : 1;
  return [at[0] - step * 0.6, at[at.length - 1] + step * 0.6];
}

// column draws the bars of one series next to those of the others.
function column(i, groups) {
  return (u, series, from, to) => {
    const at = u.data[0], fill = new Path2D();
    const step = at.length > 1 ? Math.min(...at.slice(1).map((v, k) => v - at[k])) : 1;
    const place = Math.abs(u.valToPos(at[0] + step, "x", true) - u.valToPos(at[0], "x", true)) * 0.72;
    const width = Math.max(1, Math.min(place, 90 * devicePixelRatio) / groups);
    const {scale} = u.series[series], zero = u.valToPos(0, scale, true);
    for (let k = from; k <= to; k++) {
      const v = u.data[series][k];
      if (v == null) continue;
      const top = u.valToPos(v, scale, true), left = u.valToPos(at[k], "x", true) + (i - groups / 2) * width;
      fill.rect(left, Math.min(top, zero), Math.max(1, width - (groups > 1 ? 1 : 0)), Math.abs(zero - top));
    }
    return {stroke: null, fill};
  };
}

// labels omits or shortens names that do not fit.
function labels(names, at, width) {
  const every = Math.ceil(names.length / Math.max(1, width / 44));
  const letters = Math.max(3, Math.floor((width / names.length) * every / 8) - 1);
  return at.map((i) => {
    const name = names[i] ?? "";
    if (i % every) return "";
    return name.length > letters ? name.slice(0, letters - 1) + "…" : name;
  });
}

// reader shows the values at the pointer.
function reader({names, time, unit, zone}) {
  const tip = h("div", {class: "tip", hidden: true});
  return {hooks: {
    init: (u) => { u.over.append(tip); u.over.addEventListener("mouseleave", () => { tip.hidden = true; }); },
    setCursor: (u) => {
      const i = u.cursor.idx;
      tip.hidden = i == null || u.cursor.left < 0;
      if (tip.hidden) return;
      const at = names ? names[i] : time ? moment(u.data[0][i], zone) : String(u.data[0][i]);
      const rows = u.series.slice(1).map((s, k) => [s, u.data[k + 1][i], k]).filter(([, v]) => v != null).sort((a, b) => b[1] - a[1]);
      const key = ([s, v, k]) => h("span", {class: "key series-" + ((k % 8) + 1)}, s.label, " ", h("b", {}, withUnit(v, unit)));
      show(tip, h("b", {}, at), rows.slice(0, 8).map(key), rows.length > 8 && h("span", {class: "muted"}, `and ${rows.length - 8} more`));
      const left = u.cursor.left > u.over.clientWidth / 2;
      tip.style.left = left ? "" : u.cursor.left + 12 + "px";
      tip.style.right = left ? u.over.clientWidth - u.cursor.left + 12 + "px" : "";
    },
  }};
}

// withUnit writes currencies before the number (€ 12), and other units behind it (12 ms).
export function withUnit(v, unit) {
  const text = number(v);
  if (!unit || v == null) return text;
  return /^[\p{Sc}]$/u.test(unit) ? unit + "\u202f" + text : unit === "%" ? text + "%" : text + "\u202f" + unit;
}

const date = (d, parts) => d.toLocaleDateString("en", {...parts, timeZone: "UTC"});

// clock formats a time of day, with seconds only if the steps are that small.
const clock = (seconds, step) => new Date(seconds * 1000).toISOString().slice(-13, step < 60 ? -5 : -8);

/**
 * times returns the labels of a time axis. A second line has the year, or the whole date below times of day. It is on the first label, and
 * wherever it changes.
 * @param {number[]} at in seconds since 1970 @param {number} step the seconds between them @param {string} zone see Data
 */
export function times(at, step, zone = "") {
  const days = step / 86400;
  let before = "";
  return at.map((seconds) => {
    const d = new Date(seconds * 1000), year = String(d.getUTCFullYear());
    if (days >= 300) return year;
    const label = days >= 28 ? date(d, {month: "short"}) : days >= 1 ? date(d, {day: "numeric", month: "short"}) : clock(seconds, step);
    const context = days >= 1 ? year : date(d, {year: "numeric", month: "short", day: "numeric"}), repeated = context === before;
    before = context;
    return repeated ? label : label + (days < 1 ? zone : "") + "\n" + context;
  });
}

/** moment returns the name of a place on a time axis. */
export function moment(/** @type {number} */ seconds, /** @type {string} */ zone) {
  const day = date(new Date(seconds * 1000), {year: "numeric", month: "short", day: "numeric"});
  return (seconds % 86400 === 0 ? day : day + ", " + clock(seconds, 1)) + zone;
}
