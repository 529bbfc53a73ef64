// @ts-check
// Dead letters by topic and reason, and what to do about them. Open ones come first.
import {ago, ask, badge, confirm, empty, h, notice, number, show, toast} from "./ui.js";
import {at, button, copyable, count, failed, how, main, matcher, rows, tablePage} from "./kit.js";
import {remake} from "./anew.js";
import {header, payload} from "./payload.js";

/** @typedef {{connector: string, topic: string, state: string, stage: string, reason: string, count: number, records: string[], advice?: any}} Group */

const table = 'bronze."_dead_letters"', only = new URLSearchParams(location.search).get("connector");
const stages = {decode: "could not be decoded", transform: "could not be transformed", apply: "could not be applied"};
const place = h("div", {class: "group-list"}, h("p", {class: "muted"}, "Reading the dead letters…")), closed = h("div", {class: "group-list"});
const past = h("details", {class: "group", ontoggle: loadClosed}, h("summary", {}, "Resolved and dismissed dead letters"), closed);
const search = h("input", {type: "search", "aria-label": "Filter", placeholder: "Filter: reason, connector, topic", value: only ?? "", oninput: filter});
const lettersOf = (/** @type {string} */ connector) => "/sluice/v1" + at("connectors", connector, "letters");

show(main, h("div", {class: "head"}, h("h1", {}, "Dead letters"), button("Read again", "reader", load)),
  h("p", {class: "muted"}, "Tables lack the changes of these records. If the reason names a setting, change it and try them again. " +
    "If the records themselves are wrong, dismiss them."),
  h("div", {class: "tools-row"}, search), place, past,
  how("sluice connector letters CONNECTOR", "sluice connector letters CONNECTOR --retry", "sluice connector letters CONNECTOR --dismiss"));
load();

// groupsOf returns the letters of some connectors. It asks for one after the other, since there may be hundreds.
async function groupsOf(/** @type {string[]} */ connectors, /** @type {string} */ state) {
  /** @type {Group[]} */
  const out = [];
  for (const connector of connectors) {
    const {groups, advice} = await ask(`${lettersOf(connector)}?state=${state}&limit=20`);
    out.push(...(groups ?? []).map((g) => ({...g, connector, advice: advice?.[g.topic]})));
  }
  return out;
}

async function load() {
  try {
    const groups = await groupsOf((await ask("/sluice/v1/connectors")).filter((c) => c.dead_letters > 0 || c.name === only).map((c) => c.name), "open");
    show(place, groups.length === 0 ? empty("No open dead letters", "Every record of the present connectors is applied, or was dismissed.") : panels(groups));
    filter();
    await loadClosed();
  } catch (e) {
    failed(place, e);
  }
}

async function loadClosed() {
  if (!past.open) return;
  try {
    const there = await ask("/sluice/v1/tables/bronze%2F_dead_letters?optional=true&catalog_name=false") !== null;
    const named = new Set(there ? (await rows(`SELECT DISTINCT connector FROM ${table}`)).rows.map((r) => r.connector) : []);
    const groups = (await groupsOf((await ask("/connectors")).filter((c) => named.has(c)), "all")).filter((g) => g.state !== "open");
    show(closed, panels(groups), h("p", {class: "muted"}, groups.length === 0 && "There are none. ",
      there && ["The table ", h("a", {href: tablePage("bronze/_dead_letters")}, "bronze/_dead_letters"), " also has those of deleted connectors."]));
    filter();
  } catch (e) {
    failed(closed, e);
  }
}

function filter() {
  const matches = matcher(search.value);
  for (const e of main.querySelectorAll("[data-about]")) e.hidden = !matches(e.dataset.about);
}

// panels returns a panel for each topic, those with the most letters first.
function panels(/** @type {Group[]} */ groups) {
  const topics = new Map(), total = (list) => list.reduce((n, g) => n + g.count, 0);
  for (const g of groups) topics.set(g.connector + "\n" + g.topic, [...topics.get(g.connector + "\n" + g.topic) ?? [], g]);
  return [...topics.values()].sort((a, b) => total(b) - total(a)).map((list) => {
    const {connector, topic, state, advice} = list[0], page = at("console", "connectors", connector);
    return h("section", {class: "panel group-list", "data-about": [connector, topic, ...list.map((g) => g.reason)].join(" ")},
      h("div", {class: "head"}, h("h2", {}, h("a", {href: page}, connector), " / ", topic), state === "open" && h("div", {class: "row"},
        h("a", {class: "button", href: page + "#configuration"}, "Change the configuration"), button("Try again", "operator", () => retry(connector, topic)),
        button("Rebuild the table…", "operator", async () => { await remake(connector, {topic}); await load(); }),
        button("Dismiss…", "operator", () => dismiss(connector, topic, list)))),
      state === "open" && advice && [h("p", {}, advice.text), copyable(advice.repair)], list.map(reason));
  });
}

async function retry(connector, topic) {
  const path = `${lettersOf(connector)}/retry?topic=${encodeURIComponent(topic)}`;
  let r = await ask(path, {method: "POST"});
  if (!r.done) r = await ask(`${path}&id=${encodeURIComponent(r.id)}`, {method: "POST"});
  for (const o of r.outcomes ?? []) {
    const rest = [o.waits, o.refused > 0 && `${number(o.refused)} failed again: ${o.reason}`, o.missing > 0 && `${number(o.missing)} not in bronze`,
      ...(o.rebuilds ?? []).map((x) => `${number(x.count)} need a rebuild: ${x.why}`)].filter(Boolean);
    toast(`${o.table}: ${[`${number(o.resolved)} resolved`, ...rest].join("; ")}`, rest.length ? "bad" : "ok");
  }
  await load();
}

// An address has room for this many records.
const mostNamed = 50;

// dismiss dismisses only the letters that its dialog has counted. It names those of the page if they are few. Otherwise it counts them
// again, and the node refuses if there are others by then.
async function dismiss(connector, topic, /** @type {Group[]} */ groups) {
  const records = [...new Set(groups.flatMap((g) => g.records))], selection = new URLSearchParams({topic, state: "open"});
  const areNamed = records.length <= mostNamed && groups.every((g) => g.count === g.records.length);
  const n = areNamed ? records.length : (await ask(`${lettersOf(connector)}?${selection}&limit=0`)).open;
  if (areNamed) records.forEach((record) => selection.append("record", record)); else selection.set("count", n);

  if (!await confirm({title: `Dismiss ${count(n, "dead letter")} of ${topic}?`, action: "Dismiss", danger: true,
    text: `The tables will go on lacking the changes of ${count(n, "record")}, and the connector will no longer report that.`})) return;
  const {dismissed} = await ask(`${lettersOf(connector)}/dismiss?${selection}`, {method: "POST"});
  toast(`${count(dismissed, "letter")} dismissed.`);
  await load();
}

function reason(/** @type {Group} */ g) {
  const records = h("div", {class: "group-list"});
  const open = h("details", {class: "how", ontoggle: () => { if (open.open && !records.firstChild) fill(); }}, h("summary", {}, "The records"), records);
  async function fill() {
    show(records, h("p", {class: "muted"}, "Reading…"));
    try {
      const places = g.records.map((r) => r.match(/\/(\d+)@(\d+)$/)).map(([, p, o]) => `(partition = ${p} AND offset = ${o})`);
      const list = await rows(`SELECT topic, partition, offset, kafka_timestamp, kafka_key, kafka_value, headers FROM ${table}
        WHERE connector = ? AND topic = ? AND stage = ? AND (${places.join(" OR ")}) ORDER BY partition, offset`, {params: [g.connector, g.topic, g.stage]});
      const once = new Map(list.rows.map((r) => [`${r.partition} ${r.offset}`, r]));
      show(records, g.count > places.length && h("p", {class: "muted"}, `The first ${places.length} of ${number(g.count)}.`), [...once.values()].map(letter));
    } catch (e) {
      show(records, notice(e.message, "bad"), e.status === 403 &&
        h("p", {class: "muted"}, "Dead letters contain rows. To see them you need the right to read the table bronze/_dead_letters."));
    }
  }
  return h("div", {class: "letters"}, h("p", {class: "reason"}, g.reason), h("p", {class: "row muted"},
    badge(g.state.toUpperCase(), {open: "wait", resolved: "ok"}[g.state] ?? "idle"), `${count(g.count, "record")} ${stages[g.stage] ?? g.stage}`), open);
}

const utc = (t) => t.replace(" ", "T") + (/Z|[+-]\d\d:?\d\d$/.test(t) ? "" : "Z");

function letter(r) {
  return h("article", {class: "letter"}, h("p", {class: "mono"}, `${r.topic}, partition ${r.partition}, offset ${r.offset}`,
    r.kafka_timestamp && h("span", {class: "muted"}, " · written ", ago(utc(r.kafka_timestamp)))),
  payload("Key", r.kafka_key), payload("Value", r.kafka_value),
  r.headers?.length > 0 && h("dl", {class: "facts mono"}, r.headers.map((x) => [h("dt", {}, x.key), h("dd", {}, header(x.value))])));
}
