// @ts-check
// The rows of a table: filtered, sorted and a page at a time. The address keeps these choices.
import {h, number, show} from "./ui.js";
import {failed, ownColumn, rows} from "./kit.js";
import {cell, valueText} from "./value.js";
import {life} from "./life.js";
import {binary} from "./clause.js";
import {bytesOf} from "./payload.js";

/** @typedef {[column: string, operator: string, value: string]} Filter */

const pageSize = 50;
// Larger tables are sorted only on request, since that reads all their rows.
const sortedUpTo = 1000000;

const quote = (/** @type {string} */ name) => `"${name.replaceAll('"', '""')}"`;
const compare = (op) => (c, value = "?") => `${c} ${op} ${value}`;
const operators = {
  "=": compare("="), "≠": compare("IS DISTINCT FROM"), "<": compare("<"), "≤": compare("<="), ">": compare(">"), "≥": compare(">="),
  contains: (c) => `strpos(lower(CAST(${c} AS string)), lower(?)) > 0`, "is NULL": (c) => `${c} IS NULL`, "is not NULL": (c) => `${c} IS NOT NULL`,
};
const takesValue = (op) => !op.endsWith("NULL");
const numeric = (c) => /^(byte|short|integer|long|float|double|decimal)/.test(c.type);
const hasOrder = (c) => !/^(struct|array|map|variant)/.test(c.type);

// condition returns the SQL of a filter, and its parameters. Values are typed as they are shown: bytes in Base64, nested ones as JSON.
function condition(table, /** @type {Filter} */ [name, op, value]) {
  const {type} = table.columns.find((c) => c.name === name);
  const column = op === "contains" && /^(struct|array|map)/.test(type) ? `to_json(${quote(name)})` : quote(name);
  if (type !== "binary" || !takesValue(op)) return {text: operators[op](column), params: takesValue(op) ? [value] : []};

  const isBase64 = /^([A-Za-z\d+/]{4})*([A-Za-z\d+/]{2}==|[A-Za-z\d+/]{3}=)?$/.test(value);
  if (op === "contains" || !isBase64) throw new Error(`The column ${name} is binary. Compare it with a whole value in Base64, as it is shown.`);
  return {text: operators[op](column, binary(bytesOf(value)).text), params: []};
}

// rowBrowser returns the elements that show the rows of a table, which is an answer of GET /sluice/v1/tables/{path} with its key.
export function rowBrowser(t) {
  const address = new URLSearchParams(location.search), names = t.columns.map((c) => c.name);
  const [ops, values] = [address.getAll("op"), address.getAll("value")];
  /** @type {Filter[]} */
  let filters = address.getAll("column").map((c, i) => [c, ops[i], values[i] ?? ""]).filter(([c, op]) => names.includes(c) && Object.hasOwn(operators, op));
  const sortable = t.columns.filter(hasOrder).map((c) => c.name);
  let sort = sortable.includes(address.get("sort")) ? address.get("sort") : "", down = address.has("down");
  let page = Math.max(0, (parseInt(address.get("page") ?? "", 10) || 1) - 1), found = [], running = new AbortController();
  const keyed = t.key.length > 0 && t.key.every((k) => sortable.includes(k)), lives = t.kind === "silver" && t.key.length > 0;

  const column = h("select", {"aria-label": "Column"}, names.map((n) => h("option", {value: n}, n)));
  const operator = h("select", {"aria-label": "Comparison", onchange: () => { value.disabled = !takesValue(operator.value); }},
    Object.keys(operators).map((op) => h("option", {}, op)));
  const value = h("input", {"aria-label": "Value", placeholder: "Value", spellcheck: "false"}), chips = h("div", {class: "row"});
  const own = h("input", {type: "checkbox", onchange: draw}), folded = names.filter(ownColumn).length;
  const place = h("div", {}, h("p", {class: "muted"}, "Reading rows…")), where = h("span", {class: "muted", role: "status"});
  const turn = (text, by) => h("button", {type: "button", disabled: true, onclick: () => { page += by; read(); }}, text);
  const back = turn("Previous", -1), next = turn("Next", 1);
  const form = h("form", {class: "filter", onsubmit: (e) => {
    e.preventDefault();
    change([...filters, [column.value, operator.value, takesValue(operator.value) ? value.value : ""]]);
    value.value = "";
  }}, column, operator, value, h("button", {}, "Filter"));

  function change(/** @type {Filter[]} */ to) { filters = to; page = 0; read(); }

  function remember() {
    const q = new URLSearchParams(address.has("lake") ? {lake: address.get("lake")} : {});
    for (const [c, op, v] of filters) { q.append("column", c); q.append("op", op); q.append("value", v); }
    if (sort) q.set("sort", sort);
    if (down) q.set("down", "");
    if (page) q.set("page", String(page + 1));
    history.replaceState(null, "", location.pathname + (q.size ? "?" + q : "") + location.hash);
  }

  async function read() {
    running.abort();
    const {signal} = running = new AbortController();
    remember();
    show(chips, filters.map((f) => h("button", {type: "button", class: "chip", "aria-label": "Remove the filter " + f.join(" "),
      onclick: () => { change(filters.filter((other) => other !== f)); value.focus(); }}, f.join(" "), " ×")));
    chips.hidden = filters.length === 0;
    const order = [...sort ? [quote(sort) + (down ? " DESC" : "")] : [],
      ...keyed && (sort || t.rows <= sortedUpTo) ? t.key.filter((k) => k !== sort).map(quote) : []];
    try {
      const conditions = filters.map((f) => condition(t, f));
      const sql = `SELECT * FROM ${t.query}` + (filters.length ? " WHERE " + conditions.map((c) => c.text).join(" AND ") : "") +
        (order.length ? " ORDER BY " + order.join(", ") : "") + ` LIMIT ${pageSize + 1} OFFSET ${page * pageSize}`;
      const all = (await rows(sql, {params: conditions.flatMap((c) => c.params), signal})).rows;
      found = all.slice(0, pageSize);
      [back.disabled, next.disabled] = [page === 0, all.length <= pageSize];
      where.textContent = found.length ? `Rows ${number(page * pageSize + 1)} to ${number(page * pageSize + found.length)}` : "";
      draw();
    } catch (e) {
      if (signal.aborted) return;
      where.textContent = "";
      failed(place, e);
    }
  }

  function draw() {
    if (found.length === 0) { show(place, h("p", {class: "panel muted"}, filters.length || page ? "No row matches." : "The table has no rows.")); return; }
    // A row that is marked as deleted, or that has values in the wrong place, must not look like the others.
    const matters = (c) => /^(_cdc_deleted|_rescued_data|__START_AT|__END_AT)$/.test(c.name) && found.some((r) => r[c.name]);
    const columns = t.columns.filter((c) => own.checked || !ownColumn(c.name) || matters(c));
    const focused = place.contains(document.activeElement) && document.activeElement.dataset.column, left = place.firstElementChild?.scrollLeft;
    const heading = (c) => h("th", {scope: "col", class: numeric(c) && "number", "aria-sort": sort === c.name && (down ? "descending" : "ascending")},
      h(hasOrder(c) ? "button" : "span", {title: c.type, ...hasOrder(c) && {type: "button", class: "sort", "data-column": c.name,
        onclick: () => { down = sort === c.name && !down; sort = c.name; change(filters); }}},
      c.name, t.key.includes(c.name) && h("span", {class: "tag"}, "key")));
    const line = (r) => h("tr", lives && {class: "opens", onclick: (e) => { if (e.target.closest("button") || !e.target.closest("details") && getSelection().isCollapsed) life(t, r); }} || {},
      lives && h("td", {}, h("button", {type: "button", class: "quiet",
        "aria-label": "Why? " + t.key.map((k) => `${k} ${valueText(r[k])}`).join(", ")}, "Why?")),
      columns.map((c) => h("td", {class: numeric(c) && "number"}, cell(r[c.name]))));
    show(place, h("div", {class: "panel flush scroll tall", tabindex: "0", role: "region", "aria-label": "Rows"}, h("table", {class: "rows browse"},
      h("thead", {}, h("tr", {}, lives && h("th", {scope: "col"}, h("span", {class: "hidden"}, "Explain this row")), columns.map(heading))),
      h("tbody", {}, found.map(line)))));
    place.firstElementChild.scrollLeft = left;
    if (focused) place.querySelector(`[data-column="${CSS.escape(focused)}"]`)?.focus();
  }

  read();
  return [h("div", {class: "head"}, form, folded > 0 && h("label", {class: "row"}, own, `Sluice's columns (${folded})`),
    lives && h("button", {type: "button", title: "Also of a row that is deleted or missing", onclick: () => life(t)}, "Look up a key…")),
  chips, place, h("div", {class: "head"}, where, h("div", {class: "row"}, back, next))];
}
