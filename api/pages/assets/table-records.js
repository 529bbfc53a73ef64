// @ts-check
// A bronze table as a list of Kafka records, newest first.
import {h, number, show} from "./ui.js";
import {failed} from "./kit.js";
import {localTime, zone} from "./clock.js";
import {changeOf, keyText, operationBadge, valueOf} from "./record.js";
import {cell, valueText} from "./value.js";
import {openRecord} from "./record-drawer.js";
import {recordFilter} from "./record-filter.js";
import {pageSize, readRecords} from "./record-query.js";

const headings = [`Time (${zone})`, "Operation", "Key", "Partition", "Offset", "Value"];
const mostFields = 12;
const brief = (/** @type {string|null} */ text) => cell(text?.length > 100 ? text.slice(0, 100) + "…" : text);

// gist returns one line about a record's value: the fields that have changed, or else its first fields.
function gist(row) {
  const {fields, sides} = changeOf(row);
  if (fields.length === 0) return brief(valueText(valueOf(row)) ?? (row.kafka_value ? "Binary data" : ""));

  const changed = fields.filter((field) => field.isChanged);
  return (changed.length > 0 ? changed : fields).slice(0, mostFields).map((field) => h("span", {class: "pair"},
    h("span", {class: "muted"}, field.name, " "),
    field.isChanged ? [h("del", {}, brief(field.before)), " → ", h("ins", {}, brief(field.after))] : brief(field[sides.at(-1)]), " "));
}

/** recordBrowser returns the elements that show the records of a table, which is an answer of GET /sluice/v1/tables/{path}. */
export function recordBrowser(table) {
  let ends = []; // It has the last row of each page before the current one.
  let records = [], running = new AbortController();

  const filter = recordFilter(() => read([]));
  const place = h("div", {class: "record-list"}), status = h("span", {class: "muted", role: "status"});
  const turn = (label, to) => h("button", {type: "button", disabled: true,
    onclick: () => { if (!place.hasAttribute("aria-busy")) read(to()); }}, label);
  const newer = turn("Newer", () => ends.slice(0, -1)), older = turn("Older", () => [...ends, records.at(-1)]);
  const open = (row) => openRecord(row, (key) => filter.apply({key}));

  async function read(wanted) {
    running.abort();
    running = new AbortController();
    const {signal} = running;
    status.textContent = "Reading records…";
    place.setAttribute("aria-busy", "true");

    try {
      const page = await readRecords(table, filter.current(), wanted.at(-1), signal);
      if (signal.aborted) return;
      ends = wanted;
      records = page.records;
      newer.disabled = ends.length === 0;
      older.disabled = !page.hasOlder;
      draw();
    } catch (e) {
      if (signal.aborted) return;
      status.textContent = "";
      newer.disabled = true;
      older.disabled = true;
      failed(place, e);
    }
    place.removeAttribute("aria-busy");
  }

  function line(row) {
    const key = keyText(row);
    const onclick = (event) => { if (event.target.closest("button") || getSelection().isCollapsed) open(row); };
    return h("tr", {onclick},
      h("td", {}, h("button", {type: "button", class: "quiet", "aria-haspopup": "dialog"}, localTime(row.kafka_timestamp) || "No time")),
      h("td", {}, operationBadge(row)),
      h("td", {class: "key"}, key === null ? h("span", {class: "muted"}, "none") : brief(key)),
      h("td", {class: "number"}, row.partition), h("td", {class: "number"}, row.offset), h("td", {class: "gist"}, gist(row)));
  }

  function draw() {
    if (records.length === 0) {
      status.textContent = Object.keys(filter.current()).length + ends.length > 0 ? "No record matches." : "The table has no records.";
      show(place);
      return;
    }

    const skipped = ends.length * pageSize;
    const heading = (name) => h("th", {scope: "col", class: (name === "Partition" || name === "Offset") && "number"}, name);
    status.textContent = `Records ${number(skipped + 1)} to ${number(skipped + records.length)}, newest first`;
    show(place, h("div", {class: "panel flush scroll tall", tabindex: "0", role: "region", "aria-label": "Records"},
      h("table", {class: "records"}, h("thead", {}, h("tr", {}, headings.map(heading))), h("tbody", {}, records.map(line)))));
  }

  // A link to one record opens it.
  read([]).then(() => { if (filter.current().offset && records.length === 1 && place.isConnected) open(records[0]); });
  return [filter.element, h("div", {class: "head"}, status, h("div", {class: "row"}, newer, older)), place];
}
