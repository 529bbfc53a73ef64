// A page of the manual, which the node has rendered. This adds its contents and the search.
import {h} from "./ui.js";
import {manualSearch} from "./manual-search.js";

const article = document.querySelector(".manual");

// Wide examples and tables scroll, so the keyboard must reach them.
for (const wide of article.querySelectorAll("pre, table")) wide.tabIndex = 0;

const headings = [...article.querySelectorAll("h2, h3")];
const links = headings.map((heading) => h("a", {href: "#" + heading.id, class: heading.localName}, heading.textContent));
const contents = h("nav", {class: "contents", "aria-label": "Contents"}, h("a", {href: "/manual"}, "All pages"),
  links.length > 1 && h("details", {open: matchMedia("(min-width: 72rem)").matches}, h("summary", {}, "On this page"), links));

const {field, results} = manualSearch((isSearching) => {
  article.hidden = isSearching;
  contents.hidden = isSearching;
});
article.before(h("div", {class: "manual-side"}, field, contents), results);

// markCurrent marks the section that is at the top of the window.
function markCurrent() {
  const current = headings.findLastIndex((heading) => heading.getBoundingClientRect().top < 80);
  links.forEach((link, i) => link.setAttribute("aria-current", String(i === current)));
}

addEventListener("scroll", markCurrent, {passive: true});
markCurrent();
