// @ts-check
// The pages of a long list. A browser cannot keep thousands of rows up to date, and nobody reads them.
import {h, number} from "./ui.js";
import {text} from "./kit.js";

const size = 50;

/**
 * paging returns the buttons that turn the pages, and a function that cuts the current page out of all items.
 * @param {string} noun what the list has, such as "tables" @param {() => void} changed is called when another page must be drawn
 */
export function paging(noun, changed) {
  let page = 0;
  const go = (/** @type {number} */ to) => { page = to; changed(); };
  const range = h("span", {class: "muted"});
  const previous = h("button", {type: "button", onclick: () => go(page - 1)}, "Previous");
  const next = h("button", {type: "button", onclick: () => go(page + 1)}, "Next");
  const element = h("nav", {class: "row paging", "aria-label": "Pages of " + noun, hidden: true}, range, previous, next);
  return {
    element,
    /** restart draws the first page, as after a new filter or order. */
    restart: () => go(0),
    /** @template T @param {T[]} items @returns {T[]} */
    current(items) {
      const last = Math.max(0, Math.ceil(items.length / size) - 1);
      page = Math.min(page, last);
      const shown = items.slice(page * size, (page + 1) * size);
      element.hidden = last === 0;
      previous.disabled = page === 0;
      next.disabled = page === last;
      text(range, `${number(page * size + 1)}–${number(page * size + shown.length)} of ${number(items.length)} ${noun}`);
      return shown;
    },
  };
}
