// @ts-check
// The search of the manual. It loads the text of all sections when somebody first types.
import {ask, h, notice, show} from "./ui.js";

/** @typedef {{link: string, page: string, heading: string, text: string}} Section */

const mostResults = 30, excerptLength = 240;

// score is 0 unless a section has all words. A word counts most in a heading, and the words count more if they stand together.
function score(/** @type {Section} */ section, /** @type {string[]} */ words) {
  const [page, heading, text] = [section.page, section.heading, section.text].map((part) => part.toLowerCase());
  const points = (word) => 10 * Number(heading.includes(word)) + 3 * Number(page.includes(word)) + Math.min(5, text.split(word).length - 1);
  return words.every(points) ? words.reduce((sum, word) => sum + points(word), 2 * points(words.join(" "))) : 0;
}

function result(/** @type {Section} */ {link, page, heading, text}, /** @type {string[]} */ words) {
  const anyWord = new RegExp(`(${words.map((word) => word.replace(/\W/g, "\\$&")).join("|")})`, "i");
  const start = text.lastIndexOf(" ", text.search(anyWord) - excerptLength / 4) + 1;
  const excerpt = (start > 0 ? "… " : "") + text.slice(start, start + excerptLength) + (start + excerptLength < text.length ? "…" : "");
  return h("li", {}, h("a", {href: "/manual/" + link}, page === heading ? page : `${page} › ${heading}`),
    h("div", {class: "muted"}, excerpt.split(anyWord).map((part, i) => (i % 2 ? h("mark", {}, part) : part))));
}

/** manualSearch returns {field, results}. @param {(isSearching: boolean) => void} toggled lets the page make room for the results */
export function manualSearch(toggled) {
  /** @type {Promise<Section[]>|null} */
  let index = null;

  const input = h("input", {type: "search", "aria-label": "Search the manual", placeholder: "Search the manual", oninput: search});
  const status = h("div", {class: "muted", role: "status"}), list = h("ul");
  const results = h("section", {class: "panel results", hidden: true}, h("h1", {}, "Search"), status, list);

  async function search() {
    const typed = input.value, words = typed.toLowerCase().split(/\s+/).filter(Boolean);
    results.hidden = words.length === 0;
    toggled(words.length > 0);
    if (words.length === 0) return;

    try {
      index ??= ask("/manual/index.json");
      const sections = await index;
      if (typed !== input.value) return;

      const found = sections.map((section) => ({section, points: score(section, words)})).filter(({points}) => points > 0);
      found.sort((a, b) => b.points - a.points);
      show(list, found.slice(0, mostResults).map(({section}) => result(section, words)));
      show(status, found.length > 1 ? `${found.length} sections match.` : `${found.length ? "One" : "No"} section matches.`,
        found.length > mostResults && ` These are the best ${mostResults}.`);
      scrollTo(0, 0);
    } catch (e) {
      index = null;
      show(status, notice(e.message, "bad"));
    }
  }

  // A result on this page loads nothing, so the article must return before the browser scrolls to it.
  list.addEventListener("click", (event) => {
    if (event.target.closest("a")?.pathname !== location.pathname) return;
    input.value = "";
    search();
  });

  addEventListener("keydown", (event) => {
    if (event.key !== "/" || event.target.closest("input, dialog")) return;
    event.preventDefault();
    input.focus();
  });

  return {field: h("div", {role: "search"}, input), results};
}
