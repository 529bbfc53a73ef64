// @ts-check
// The values of rows, as the node has written them. JSON.parse would round long numbers, and move names such as 2026 to the front.
import {h} from "./ui.js";

const token = /"[^"\\]*(?:\\.[^"\\]*)*"|[[\]{}]|[^\s,:[\]{}]+/g;

/** @type {WeakMap<object, {text: string, names: string[]}>} the JSON of each parsed object or array, and the order of its members */
const written = new WeakMap();

/** parse parses valid JSON. A number that JavaScript would write with other digits becomes a text. */
export function parse(/** @type {string} */ json) {
  const tokens = json.matchAll(token), next = () => tokens.next().value;

  function value({0: first, index}) {
    if (first !== "{" && first !== "[") {
      const scalar = JSON.parse(first);
      return typeof scalar === "number" && String(scalar) !== first ? first : scalar;
    }

    const items = [];
    let last = next();
    for (; last[0] !== "}" && last[0] !== "]"; last = next()) items.push(value(last));

    const names = first === "{" ? items.filter((_, i) => i % 2 === 0) : [];
    const whole = first === "{" ? Object.fromEntries(names.map((name, i) => [name, items[2 * i + 1]])) : items;
    written.set(whole, {text: json.slice(index, last.index + 1), names});
    return whole;
  }

  return value(next());
}

/** membersOf is Object.entries for the result of parse, in the order of its JSON. */
export const membersOf = (/** @type {object} */ object) => written.get(object).names.map((name) => [name, object[name]]);

/** valueText returns a text as it is, and any other result of parse as its JSON. */
export const valueText = (value) => (typeof value === "string" ? value : written.get(value)?.text ?? JSON.stringify(value));

/** cell shows a value, on every page. A long one is folded. */
export function cell(value) {
  if (value === null || value === undefined) return h("span", {class: "muted"}, "NULL");

  const text = valueText(value), whole = h("span", {class: "stored"}, text);
  const isLong = text.length > 300 || text.split("\n").length > 5;
  return isLong ? h("details", {class: "long"}, h("summary", {}, text.slice(0, 80) + "…"), whole) : whole;
}
