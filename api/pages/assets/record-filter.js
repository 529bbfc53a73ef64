// @ts-check
// The form that filters records. The address keeps the filter, so that a search can be sent to a colleague.
import {h} from "./ui.js";
import {localTime} from "./clock.js";
import {operations} from "./record.js";

/** @typedef {import("./record-query.js").Filter} Filter */

/** recordFilter returns {element, current, apply}. changed is called whenever a filter is applied. */
export function recordFilter(/** @type {() => void} */ changed) {
  const input = (name, props) => h("input", {name, spellcheck: "false", autocomplete: "off", ...props});
  const fields = {
    Key: input("key", {placeholder: "7, or order=7, line=2"}),
    Text: input("text", {placeholder: "Anywhere in the key or the value"}),
    Operation: h("select", {name: "operation", onchange: () => element.requestSubmit()}, h("option", {value: ""}, "All"),
      [...operations].map(([value, [name]]) => h("option", {value}, name))),
    From: input("from", {type: "datetime-local", step: 1}),
    Until: input("until", {type: "datetime-local", step: 1}),
    Partition: input("partition", {placeholder: "All", inputmode: "numeric", pattern: "\\d{1,9}", title: "A number"}),
    Offset: input("offset", {placeholder: "120, or 100-200", pattern: "\\d*-?\\d*", title: "An offset, or a range such as 100-200"}),
  };
  const inputs = Object.values(fields);
  const isTime = (field) => field.type === "datetime-local";

  const submit = (event) => {
    event.preventDefault();
    apply(typed());
  };
  const element = h("form", {class: "panel record-filter", role: "search", "aria-label": "Records", onsubmit: submit},
    Object.entries(fields).map(([label, field]) => h("label", {class: "field by-" + field.name}, h("span", {}, label), field)),
    h("div", {class: "actions"},
      h("button", {type: "button", onclick: () => apply({})}, "Clear"), h("button", {class: "primary"}, "Search")));

  function typed() {
    const valueOf = (field) => (isTime(field) ? new Date(field.value).toJSON() : field.value.trim());
    return Object.fromEntries(inputs.filter(valueOf).map((field) => [field.name, valueOf(field)]));
  }

  function fill(/** @type {Filter} */ filter) {
    for (const field of inputs) field.value = isTime(field) ? localTime(filter[field.name]).slice(0, 19) : filter[field.name] ?? "";
  }

  function apply(/** @type {Filter} */ filter) {
    current = filter;
    fill(filter);

    const address = new URL(location.href), lake = address.searchParams.get("lake");
    address.search = String(new URLSearchParams({...lake && {lake}, ...filter}));
    history.replaceState(null, "", address);
    changed();
  }

  fill(Object.fromEntries(new URLSearchParams(location.search)));
  let current = typed();
  return {element, current: () => current, apply};
}
