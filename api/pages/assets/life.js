// @ts-check
// The life of a row: each of its events, what it changed, and why it won or lost.
import {ask, badge, dateAndTime, h, notice, show} from "./ui.js";
import {at, count, dialog, failed, how, ownColumn, sh, tablePage} from "./kit.js";
import {aggregateEvents, isReadModel} from "./life-aggregate.js";
import {cell, membersOf, parse, valueText} from "./value.js";

/**
 * @typedef {object} StoryEvent an event of GET /sluice/v1/tables/{path}/why
 * @property {string} event @property {string} time @property {string} operation @property {string} did @property {string} [by]
 * @property {boolean} [late] @property {string} [reason] @property {Record<string, any>} [values] @property {Record<string, string>} [carried]
 * @property {Record<string, any>} [from_key] @property {Record<string, any>} [to_key]
 */

// most limits the events that are drawn.
const most = 200;

// outcomes has the badge and the sentence for each thing that an event can have done.
/** @type {Record<string, (e: StoryEvent) => [string, string, string]>} */
const outcomes = {
  applied: () => ["Current", "ok", "It wins: no event of this key is newer in the source."],
  superseded: (e) => ["Superseded", "idle", `${e.by} is newer in the source, and has replaced it.`],
  deleted: (e) => ["Deleted", "bad", `It removed the row that ${e.by} had written.`],
  nothing: () => ["No effect", "idle", "There was no row to remove."],
  repeat: (e) => ["Repeat", "idle", `It repeats ${e.by}, and has changed nothing.`],
  "left out": () => ["Left out", "idle", "The connector's transforms drop it."],
  refused: (e) => ["Dead letter", "bad", e.reason || "It could not be applied."],
  waiting: () => ["Waiting", "wait", "It is in bronze, and not merged yet."],
};

const pairs = (values) => membersOf(values).map(([k, v]) => `${k} = ${valueText(v)}`).join(", ");

// life opens the life of a row of a table. Without a row it asks for a key.
export function life(table, /** @type {Record<string, any>} */ row = {}) {
  const texts = table.key.map((k) => valueText(row[k] ?? "")), story = h("div", {class: "group-list"});
  // A field changes the line breaks of its value, so its text counts only once the user has edited it.
  const inputs = texts.map((value, i) => h(/[\r\n]/.test(value) ? "textarea" : "input",
    {value, spellcheck: "false", oninput: (e) => { texts[i] = e.target.value; }}));
  let turn = 0;
  async function tell() {
    const key = table.key.map((k, i) => `${k}=${texts[i]}`), mine = ++turn;
    show(story, h("p", {class: "muted"}, "Reading its events…"));
    try {
      if (await isReadModel(table)) {
        const events = await aggregateEvents(table, texts[table.key.indexOf("aggregate_id")]);
        if (mine === turn) show(story, events);
        return;
      }

      const s = await ask(`/sluice/v1${at("tables", table.path, "why")}?${new URLSearchParams(key.map((k) => ["key", k]))}`, {parse});
      if (mine === turn) show(story, summary(s), timeline(table, s.events ?? []), how(sh("sluice", "table", "why", table.url, ...key.flatMap((k) => ["--key", k]))));
    } catch (e) {
      if (mine === turn) failed(story, e);
    }
  }
  if (table.key.every((k) => k in row)) tell();
  return dialog("Explain this row", (close) => [
    h("form", {class: "filter", onsubmit: (e) => { e.preventDefault(); tell(); }},
      table.key.map((k, i) => h("label", {class: "field"}, h("span", {class: "mono"}, k), inputs[i])), h("button", {}, "Look up")),
    story, h("div", {class: "actions"}, h("button", {type: "button", onclick: () => close()}, "Close"))], "drawer");
}

function summary(s) {
  const events = count(s.events?.length ?? 0, "event");
  return [s.agrees === false ? notice(`The table differs from what its ${events} produce. ${s.note ?? ""}`, "bad")
    : notice((s.in_table ? "The table has this row" : "The table has no row with this key") +
      (s.agrees && s.events?.length ? `, as it should after ${events}. ` : `. Bronze has ${events} of it. `) + (s.note ?? "")),
  s.differs && h("dl", {class: "facts mono"}, Object.entries(s.differs).map(([name, d]) => [h("dt", {}, name),
    h("dd", {}, "events: ", cell(d.events), ", table: ", cell(d.table))])),
  s.bronze_begins && notice("Older events have expired: " + s.bronze_begins, "wait")];
}

// recordLink returns the ID of an event, as a link to its record if it is clear which bronze table has that.
function recordLink(table, /** @type {string} */ id) {
  const [, topic, partition, offset] = id.match(/^(.+)-(\d+)-(\d+)$/) ?? [];
  const inputs = (table.inputs ?? []).flatMap((input) => input.table ?? []);
  const bronze = inputs.length === 1 ? inputs[0] : inputs.find((path) => path.endsWith("/" + topic));
  return topic && bronze ? h("a", {href: `${tablePage(bronze)}?partition=${partition}&offset=${offset}`}, id) : id;
}

// timeline lists the events, the newest first. Each one is compared with the row that the events before it had produced.
function timeline(table, /** @type {StoryEvent[]} */ events) {
  let row = null;
  const steps = events.map((e) => {
    const before = row;
    if (e.did === "applied" || e.did === "superseded") row = {...row, ...e.values};
    if (e.did === "deleted") row = null;
    return {e, before};
  });
  return [h("ol", {class: "timeline"}, steps.slice(-most).reverse().map(({e, before}) => {
    const [word, kind, why] = outcomes[e.did]?.(e) ?? [e.did, "idle", ""];
    return h("li", {class: kind}, h("div", {class: "row"}, h("b", {}, e.operation || "record"), badge(word, kind),
      h("span", {class: "muted small"}, Date.parse(e.time) > 0 && dateAndTime(e.time) + " · ", recordLink(table, e.event))),
    h("p", {class: "muted"}, e.reason && e.did !== "refused" && `It was ${e.reason}. `, why,
      e.late && " It arrived late, after a newer event.", e.from_key && ` The key was ${pairs(e.from_key)} before.`,
      e.to_key && ` The key became ${pairs(e.to_key)}.`), e.did !== "repeat" && changes(e, before));
  })), steps.length > most && h("p", {class: "muted"}, `The command below also lists ${count(steps.length - most, "older event")}.`)];
}

function changes(/** @type {StoryEvent} */ e, before) {
  const carried = e.carried ?? {};
  const changed = (e.values ? membersOf(e.values) : [])
    .filter(([k, v]) => !ownColumn(k) && !(k in carried) && (!before || JSON.stringify(before[k] ?? null) !== JSON.stringify(v)));
  if (changed.length === 0 && !e.carried) return e.values && h("p", {class: "muted"}, "No column has changed.");
  return h("dl", {class: "facts mono"},
    changed.map(([k, v]) => [h("dt", {}, k), h("dd", {}, before && [h("del", {}, cell(before[k])), " → "], before ? h("ins", {}, cell(v)) : cell(v))]),
    Object.entries(carried).map(([k, from]) => [h("dt", {}, k), h("dd", {class: "muted"}, from ? "not sent; kept from " + from : "not sent, and no event has it")]));
}
