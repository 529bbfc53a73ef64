// @ts-check
// One record of a bronze table: where it is from, its fields, and what was sent.
import {h} from "./ui.js";
import {count, dialog} from "./kit.js";
import {cell} from "./value.js";
import {localTime, zone} from "./clock.js";
import {header, payload, pretty} from "./payload.js";
import {changeOf, keyFilter, keyText, operationBadge} from "./record.js";

const fact = (name, value) => (value ? [h("dt", {}, name), h("dd", {class: "mono"}, value)] : null);
const timeFact = (name, moment) => fact(name, localTime(moment) && `${localTime(moment)} ${zone}`);

function fieldTable(row, {fields, isCompared, sides}) {
  const headings = {before: "Before", after: row.after ? "After" : "Value"}, marks = {before: "del", after: "ins"};
  const value = (field, side) => (field[side] === undefined ? h("span", {class: "muted"}, "not sent")
    : h(field.isChanged ? marks[side] : "span", {}, cell(field[side])));
  const line = (field) => h("tr", {class: field.isChanged && "changed"},
    h("th", {scope: "row"}, field.name, field.isChanged && h("span", {class: "hidden"}, " (changed)")),
    sides.map((side) => h("td", {}, value(field, side))));

  const remark = isCompared ? `${fields.filter((field) => field.isChanged).length} of ${count(fields.length, "field")} changed.`
    : row.operation === "u" && "This update has no full before image, so its changes are not marked. The row's silver table shows them.";
  return [remark && h("p", {class: "muted"}, remark), h("div", {class: "panel flush"}, h("table", {class: "record-fields"},
    h("thead", {}, h("tr", {}, ["Field", ...sides.map((side) => headings[side])].map((name) => h("th", {scope: "col"}, name)))),
    h("tbody", {}, fields.map(line))))];
}

function headerList(headers) {
  return h("details", {class: "group"}, h("summary", {}, count(headers.length, "header")),
    h("pre", {class: "trace", tabindex: "0"}, headers.map(({key, value}) => `${key}: ${header(value)}`).join("\n")));
}

function asSent(row, /** @type {boolean} */ open) {
  const members = Object.entries({Before: row.before, After: row.after, Source: row.source, Transaction: row.transaction});
  return h("details", {class: "group", open}, h("summary", {}, "As it was sent"), h("div", {class: "letter"},
    payload("Key", row.kafka_key), row.kafka_value != null && payload("Value", row.kafka_value),
    members.filter(([, json]) => json).map(([name, json]) => [h("h3", {}, name), h("pre", {tabindex: "0"}, pretty(json))])));
}

/** openRecord shows a row of a bronze table. @param {(key: string) => void} findKey lists the records with a key */
export function openRecord(row, findKey) {
  const key = keyText(row), change = changeOf(row);
  const letters = "/console/dead-letters?connector=" + encodeURIComponent(row.connector);

  return dialog("Record", (close) => [
    h("div", {class: "actions"}, h("button", {type: "button", onclick: () => close()}, "Close")),
    h("div", {class: "group-list record"},
      h("div", {class: "head"}, h("div", {class: "row"}, operationBadge(row), h("span", {class: "record-key"}, cell(key ?? "No key"))),
        !!key && h("button", {type: "button", onclick: () => { close(); findKey(keyFilter(row)); }}, "All records with this key")),
      h("dl", {class: "facts"}, fact("Topic", row.topic), fact("Position", `partition ${row.partition}, offset ${row.offset}`),
        fact("Source table", [row.source_db, row.source_schema, row.source_table].filter(Boolean).join(".")),
        timeFact("Time in the source", row.source_ts_ms), timeFact("Time in Kafka", row.kafka_timestamp),
        timeFact("Time in bronze", row.processed_at)),
      row.operation === null && h("p", {class: "notice wait"},
        "This record was not decoded. Look for the reason in the ", h("a", {href: letters}, "dead letters"), "."),
      change.fields.length > 0 && fieldTable(row, change),
      row.headers?.length > 0 && headerList(row.headers),
      asSent(row, change.fields.length === 0))], "drawer");
}
