// @ts-check
// What a new connector reads: topics, with a sample of their records.
import {ask, h, show} from "./ui.js";
import {count, failed, matcher, may} from "./kit.js";
import {sinkPreview} from "./preview.js";

/** @typedef {{config: () => Record<string, string>, set: (key: string, value: string|null) => void}} Draft the configuration in the form */

const split = (/** @type {string} */ text = "") => text.split(",").map((t) => t.trim()).filter(Boolean);

/** pattern returns the regular expression that matches only a name. */
export const pattern = (/** @type {string} */ name) => name.replace(/[\\^$.*+?()[\]{}|]/g, "\\$&").replaceAll(",", "\\x2c");

/**
 * checklist returns a list with a filter. changed gets the names that are checked, and the one that was clicked.
 * @param {string} label @param {{name: string, label?: string, note: any}[]} items @param {(names: string[], last?: string) => void} changed
 * @param {HTMLElement} [beside] is shown next to the filter
 */
export function checklist(label, items, changed, beside) {
  const checked = () => boxes.filter((b) => b.checked).map((b) => b.value);
  const boxes = items.map((x) => h("input", {type: "checkbox", value: x.name, onchange: () => changed(checked(), x.name)}));
  const lines = items.map((x, i) => h("li", {}, h("label", {}, boxes[i], h("span", {}, x.label ?? x.name), h("small", {}, x.note))));
  const search = h("input", {type: "search", "aria-label": "Filter " + label, placeholder: `Filter ${label} (${items.length})`, oninput: () => {
    const matches = matcher(search.value);
    lines.forEach((line, i) => { line.hidden = !matches(items[i].name); });
  }});
  const all = [["All", true], ["None", false]].map(([word, to]) => h("button", {type: "button", onclick: () => {
    for (const b of boxes.filter((_, i) => !lines[i].hidden)) b.checked = to;
    changed(checked());
  }}, word));
  return {element: h("div", {class: "group-list"}, h("div", {class: "tools-row"}, search, all, beside),
    h("ul", {class: "checklist", "aria-label": label}, lines)),
    check(/** @type {(name: string) => boolean} */ is) { for (const b of boxes) b.checked = is(b.value); }};
}

// topicPicker lists the topics of the broker beside a preview, to which it passes changed. update(valid) is called when the form has been checked.
export function topicPicker(/** @type {Draft} */ draft, /** @type {() => void} */ changed) {
  const place = h("div", {}, h("p", {class: "muted"}, may("operator") ? "Loading topics…" : "Only operators see the topics."));
  const preview = sinkPreview(draft, changed);
  let list = null, names = [];
  const mark = () => list?.check((name) => split(draft.config().topics).includes(name));
  if (may("operator")) {
    ask("/sluice/v1/topics").then((all) => {
      names = all.map((t) => t.name);
      list = checklist("topics", all.map((t) => ({name: t.name, note: count(t.partitions, "partition")})), (checked, last) => {
        if (last) preview.prefer(last);
        draft.set("topics", [...split(draft.config().topics).filter((t) => !names.includes(t)), ...checked].join(","));
      });
      show(place, all.length ? list.element : h("p", {class: "muted"}, "The broker has no topics yet. Name one below, and the connector waits for it."));
      mark();
    }, (e) => failed(place, e));
  }

  function update(/** @type {boolean} */ valid) {
    mark();
    preview.update(valid);
  }
  update(false);
  const element = h("section", {class: "panel group-list"}, h("h2", {}, "Topics"), h("div", {class: "picker"}, place, preview.element));
  return {element, update, verdict: preview.verdict};
}
