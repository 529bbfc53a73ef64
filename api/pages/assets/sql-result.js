// The result of a query: its rows, and a chart of them.
import {h, notice, number, show} from "./ui.js";
import {grid} from "./kit.js";
import {membersOf} from "./value.js";
import {identifies, view} from "./dashboard-tile.js";
import {choice} from "./dashboard-edit.js";

/** @typedef {import("./dashboard-tile.js").Column} Column */

const charts = {table: "Table", number: "Number", bar: "Bars", line: "Lines", area: "Areas"};

/** columnsOf infers the kinds of columns from their values, since JSON has no types. @type {(rows: object[]) => Column[]} */
function columnsOf(rows) {
  return (rows.length > 0 ? membersOf(rows[0]) : []).map(([name]) => {
    const values = rows.map((r) => r[name]).filter((v) => v !== null);
    const all = (form) => values.length > 0 && values.every((v) => typeof v !== "object" && form.test(v));
    return {name, kind: all(/^-?(0|[1-9]\d*)(\.\d+)?(e[+-]?\d+)?$/i) ? "number" : all(/^\d{4}-\d\d-\d\d([T ]\d\d:|$)/) ? "time" : "text"};
  });
}

/** guess returns the drawing that suits a result. Rows that are not a summary stay a table. */
function guess(/** @type {Column[]} */ columns, /** @type {object[]} */ rows) {
  const x = columns.find((c) => c.kind === "time") ?? columns.find((c) => c.kind === "text") ?? columns[0];
  const others = columns.filter((c) => c !== x), numbers = others.filter((c) => c.kind === "number").map((c) => c.name);
  const amounts = numbers.filter((n) => !identifies(n) && !n.startsWith("_"));
  const distinct = (...names) => new Set(rows.map((r) => JSON.stringify(names.map((n) => r[n])))).size;
  const by = distinct(x.name) < rows.length ? others.find((c) => c.kind === "text" && distinct(c.name) <= 12)?.name ?? "" : "";
  const summary = amounts.length > 0 && amounts.length + (by ? 1 : 0) === others.length && distinct(x.name, by) === rows.length;
  let chart = "table";
  if (rows.length === 1 && columns.length === 1) chart = "number";
  else if (summary && rows.length > 1 && x.kind === "time") chart = "line";
  else if (summary && rows.length > 1 && distinct(x.name) <= 50 && !identifies(x.name)) chart = "bar";
  return {chart, x: x.name, by, measures: amounts.length > 0 ? amounts : numbers};
}

/** result returns the element that shows results, and its functions. */
export function result() {
  const controls = h("div", {class: "row controls"}), picture = h("div", {class: "panel picture"}), below = h("div", {class: "group-list"});
  const element = h("div", {class: "group-list", hidden: true}, controls, picture, below);
  let columns = [], rows = [], drawing = {chart: "table", x: "", by: "", measures: []}, drawn = null;

  const plots = () => drawing.chart !== "table" && drawing.chart !== "number";
  const measurable = () => columns.filter((c) => c.kind === "number" && c.name !== drawing.x && c.name !== drawing.by).map((c) => c.name);
  const measures = () => measurable().filter((n) => drawing.measures.includes(n));

  // obstacle returns why the chosen chart cannot be drawn, or "".
  function obstacle() {
    if (!plots()) return "";
    if (measures().length === 0) return measurable().length > 0 ? "Choose a measure." : "A chart needs a column with numbers besides x.";
    const text = columns.find((c) => c.name === drawing.x).kind === "text";
    return text && drawing.chart !== "bar" ? `${drawing.x} is neither a time nor a number: draw it as bars.` : "";
  }

  function change(next) {
    const focus = [...controls.querySelectorAll("[name]")].find((e) => e === document.activeElement)?.name;
    Object.assign(drawing, next);
    draw();
    [...controls.querySelectorAll("[name]")].find((e) => e.name === focus)?.focus();
  }

  function select(label, member, options) {
    const e = choice(member, options, drawing[member]);
    e.onchange = () => change({[member]: e.value});
    return h("label", {}, h("span", {class: "muted"}, label), e);
  }

  function draw() {
    const names = columns.map((c) => [c.name, c.name]);
    const kind = ([chart, text]) =>
      h("button", {type: "button", name: chart, "aria-pressed": String(chart === drawing.chart), onclick: () => change({chart})}, text);
    const measure = (n) => h("label", {}, h("input", {type: "checkbox", name: "y " + n, checked: drawing.measures.includes(n),
      onchange: (e) => change({measures: e.target.checked ? [...measures(), n] : measures().filter((m) => m !== n)})}), n);
    show(controls, rows.length > 0 && h("div", {class: "switch", role: "group", "aria-label": "Show as"}, Object.entries(charts).map(kind)),
      plots() && [select("Along", "x", names), select("Split by", "by", [["", "nothing"], ...names]),
        h("div", {class: "row", role: "group", "aria-label": "Measures"}, measurable().map(measure))]);
    drawn?.remove?.();
    drawn = null;
    picture.hidden = drawing.chart === "table";
    show(picture, obstacle() && h("p", {class: "muted nothing"}, obstacle()));
    if (picture.hidden || obstacle()) return;
    drawn = view(picture, drawing);
    drawn.set({columns, rows, ...drawing, measures: measures()});
  }

  return {
    element,
    clear() { element.hidden = true; },
    /** set shows rows. The user's chart stays as long as the columns do. @param {{rows: object[], more: boolean}} r */
    set(r) {
      const before = JSON.stringify(columns);
      rows = r.rows;
      columns = columnsOf(rows);
      if (rows.length === 0) drawing.chart = "table"; else if (JSON.stringify(columns) !== before) drawing = guess(columns, rows);
      element.hidden = false;
      show(below, r.more && notice(`Only the first ${number(rows.length)} rows are shown and drawn. The CSV file has all rows.`, "wait"),
        rows.length === 0 ? h("p", {class: "muted"}, "The result has no rows.") : grid(rows, "Rows"));
      draw();
    },
    /** tile returns what is shown as a tile, without its SQL. @returns {import("./dashboard-tile.js").Tile} */
    tile() {
      if (obstacle()) throw new Error(obstacle());
      const {chart, x, by} = drawing, y = measures().join(", ");
      if (plots()) return {title: `${y} by ${x}`, chart, x, y, by: by || undefined};
      return {title: chart === "number" ? columns[0].name : "", chart};
    },
  };
}
