// The dialogs that add a tile to a dashboard, and change one.
import {ask, confirm, h, notice, show} from "./ui.js";
import {dialog} from "./kit.js";

/** @typedef {import("./dashboard-tile.js").Tile} Tile */

const all = "/sluice/v1/dashboards";
const path = (name) => all + "/" + encodeURIComponent(name);
const widths = {0: "Automatic", 3: "A quarter", 4: "A third", 6: "Half", 8: "Two thirds", 9: "Three quarters", 12: "The whole page"};

/** @type {(label: string, input: HTMLElement, hint?: string) => HTMLElement} */
export const field = (label, input, hint) => h("label", {class: "field"}, h("span", {}, label), input, hint && h("small", {}, hint));

/** @type {(name: string, options: [any, string][], chosen?: any) => HTMLSelectElement} */
export const choice = (name, options, chosen) =>
  h("select", {name}, options.map(([value, text]) => h("option", {value, selected: String(value) === String(chosen)}, text)));

/**
 * form returns the form of a dialog. It closes with the result of save, unless that is null, or stays open and shows why it failed.
 * @param {(answer?: any) => void} close
 * @param {any[]} fields
 * @param {HTMLElement[]} buttons the first one is the default
 * @param {(pressed: HTMLElement) => Promise<any>} save
 */
export function form(close, fields, buttons, save) {
  const fault = h("div", {hidden: true});
  let busy = false;
  return h("form", {async onsubmit(e) {
    e.preventDefault();
    if (busy) return;
    busy = true;
    try {
      const answer = await save(e.submitter);
      if (answer !== null) close(answer);
    } catch (why) {
      show(fault, notice(why.message, "bad")).hidden = false;
    } finally {
      busy = false;
    }
  }}, fields, fault, h("div", {class: "actions"}, buttons, h("button", {type: "button", onclick: () => close()}, "Cancel")));
}

/** looks returns the fields for the title, width and unit of a tile, and a function that returns the tile with their values. */
function looks(/** @type {Tile} */ tile) {
  const title = h("input", {name: "title", autocomplete: "off", value: tile.title ?? ""});
  const width = choice("width", Object.entries({[tile.width ?? 0]: `${tile.width} of 12`, ...widths}), tile.width ?? 0);
  const unit = h("input", {name: "unit", autocomplete: "off", placeholder: "€, %, ms", value: tile.unit ?? ""});
  return {
    fields: [field("Title of the tile", title),
      h("div", {class: "pair"}, field("Width", width), tile.chart !== "table" && field("Unit", unit))],
    value: () => ({...tile, title: title.value.trim(), width: Number(width.value) || undefined, unit: unit.value.trim() || undefined}),
  };
}

/** queryFields returns the fields for the query of a tile and for the columns of its chart, and a function that returns their values. */
function queryFields(/** @type {Tile} */ tile) {
  const sql = h("textarea", {name: "sql", rows: 6, required: true, spellcheck: "false", value: tile.sql});
  const roles = ["number", "table"].includes(tile.chart) ? {} : {x: "Along", y: "Measures", by: "Split by"};
  const columns = Object.keys(roles).map((name) => h("input", {name, autocomplete: "off", spellcheck: "false", value: tile[name] ?? ""}));
  return {
    fields: [field("Query", sql), h("p", {}, h("a", {href: "/sql?dialect=sluice&sql=" + encodeURIComponent(tile.sql)}, "Open it in SQL")),
      columns.length > 0 && h("div", {class: "pair"}, columns.map((input) => field(roles[input.name], input)))],
    value: () => Object.fromEntries([sql, ...columns].map((input) => [input.name, input.value])),
  };
}

/**
 * add asks for a dashboard and appends a tile to it.
 * @param {Tile} tile
 * @returns {Promise<string|undefined>} the name of the dashboard, unless the user cancels
 */
export async function add(tile) {
  const known = await ask(all), look = looks(tile);
  const board = choice("dashboard", [...known.map((d) => [d.name, d.title]), ["", "A new dashboard…"]]);
  const fresh = h("input", {name: "name", autocomplete: "off", pattern: ".*[^\\s.].*"}), named = field("Name of the new dashboard", fresh);
  board.onchange = () => { named.hidden = fresh.disabled = board.value !== ""; fresh.required = !fresh.disabled; };
  board.onchange();
  const fields = [look.fields, known.length > 0 && field("Dashboard", board), named];
  return dialog(`Add this ${["table", "number"].includes(tile.chart) ? tile.chart : "chart"} to a dashboard`, (close) =>
    form(close, fields, [h("button", {class: "primary"}, "Add")], async () => {
      const name = board.value || fresh.value.trim();
      // Read as late as possible: a PUT replaces what others have changed in the meantime.
      const spec = (await ask(all)).some((d) => d.name === name) ? await ask(path(name)) : {title: name, tiles: []};
      spec.tiles.push(look.value());
      await ask(path(name), {method: "PUT", body: spec});
      return name;
    }));
}

/**
 * edit lets the user change, move or remove a tile.
 * @param {string} name of the dashboard
 * @param {Tile[]} shown its tiles as the page has them, without their SQL
 * @param {number} i
 * @returns {Promise<boolean|undefined>} whether the dashboard was changed
 */
export async function edit(name, shown, i) {
  const read = async (/** @type {Tile} */ expected) => {
    const spec = await ask(path(name)), hasSameQuery = !expected || spec.tiles[i]?.sql === expected.sql;
    if (hasSameQuery && JSON.stringify(spec.tiles.map((t) => ({...t, sql: undefined}))) === JSON.stringify(shown)) return spec;
    throw new Error("Somebody has changed this dashboard in the meantime. Look at it, and try again.");
  };
  const tile = (await read()).tiles[i], look = looks(tile), query = queryFields(tile);
  const place = choice("place", shown.map((_, k) => [k, `${k + 1} of ${shown.length}`]), i);
  const remove = h("button", {}, shown.length === 1 ? "Delete the dashboard" : "Remove the tile");
  const mayRemove = () => confirm({title: remove.textContent + "?", action: remove.textContent, danger: true,
    text: `This deletes ${tile.title || "the tile"} with its query, and cannot be undone.`});

  return dialog("Change the tile", (close) =>
    form(close, [look.fields, field("Place", place), query.fields], [h("button", {class: "primary"}, "Save"), remove], async (pressed) => {
      if (pressed === remove && !await mayRemove()) return null;

      const spec = await read(tile);
      spec.tiles.splice(i, 1);
      if (pressed !== remove) spec.tiles.splice(Number(place.value), 0, {...look.value(), ...query.value()});
      if (spec.tiles.length > 0) return !!await ask(path(name), {method: "PUT", body: spec});
      await ask(path(name), {method: "DELETE"});
      location.href = "/dashboards";
      return false;
    }), "medium");
}
