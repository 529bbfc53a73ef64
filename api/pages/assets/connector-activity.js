// @ts-check
// What has happened to a connector, by day and newest first.
import {ask, badge, h, notice, number, show} from "./ui.js";
import {at, count, keyed, matcher, text} from "./kit.js";
import {localTime, zone} from "./clock.js";

/**
 * @typedef {object} ActivityEvent an event of GET /sluice/v1/connectors/{name}/activity
 * @property {string} time @property {string} [until] @property {string} level @property {string} text @property {string} [by]
 * @property {boolean} [open] @property {string[]} [tables] @property {number} [more_tables]
 * @property {{property: string, old?: string, new?: string, text: string}[]} [changes]
 */

const firstEvents = 200, mostEvents = 2000;
const pollEvery = 15000; // Each request reads the lake.

/** @type {Record<string, (event: ActivityEvent) => boolean>} */
const views = {All: () => true, Problems: (event) => event.level !== "info", Requests: (event) => !!event.by};

const dayOf = (/** @type {string} */ time) => new Date(time).toLocaleDateString("en", {dateStyle: "full"});
const clockOf = (/** @type {string} */ time) => localTime(time).slice(11, 19);

function change(c) {
  return h("li", {}, h("code", {}, c.old && c.new ? [c.property, ": ", h("del", {}, c.old), " → ", h("ins", {}, c.new)] : c.text));
}

// tableNames lists the tables that the text of an event only counts.
function tableNames(/** @type {ActivityEvent} */ {text: sentence, tables = [], more_tables: more = 0}) {
  if (tables.every((table) => sentence.includes(table))) return null;
  return h("details", {class: "how"}, h("summary", {}, count(tables.length + more, "table")),
    h("p", {class: "mono"}, tables.join(", "), more > 0 && ` and ${number(more)} more`));
}

function eventRow(/** @type {ActivityEvent} */ event) {
  const end = event.until && (dayOf(event.until) === dayOf(event.time) ? clockOf(event.until) : localTime(event.until).slice(0, 16));
  const colour = {error: "bad", warning: "wait"}[event.level];
  return h("tr", {class: colour},
    h("td", {class: "when"}, clockOf(event.time), !!end && end !== clockOf(event.time) && h("div", {class: "muted small"}, "to " + end)),
    h("td", {}, h("p", {}, colour && [badge(event.level.toUpperCase(), colour), " "], event.text, " ",
      event.open && h("span", {class: "tag"}, "ongoing")),
      event.changes?.length > 0 && h("ul", {class: "changes"}, event.changes.map(change)), tableNames(event)),
    h("td", {class: "by"}, event.by ?? h("span", {class: "muted"}, "–")));
}

const dayRow = (/** @type {string} */ day) => h("tr", {class: "day"}, h("th", {colspan: 3, scope: "colgroup"}, day));

/** activityList fills a section, and returns the function that stops its updates. @param {HTMLElement} section @param {string} name */
export function activityList(section, name) {
  /** @type {ActivityEvent[]} */
  let events = [];
  let hasMore = false, view = "All", limit = firstEvents, timer = 0, running = new AbortController();

  const search = h("input", {type: "search", "aria-label": "Filter the activity",
    placeholder: "Filter: table, property, user", oninput: draw});
  const chips = Object.keys(views).map((label) =>
    h("button", {type: "button", "aria-pressed": String(label === view), onclick: () => { view = label; draw(); }}, label));
  const tools = h("div", {class: "tools-row", hidden: true}, search,
    h("div", {class: "row", role: "group", "aria-label": "Show only"}, chips));
  const body = h("tbody"), fault = h("div", {class: "group-list"}), status = h("p", {class: "muted", role: "status"}, "Reading the lake…");
  const list = h("div", {class: "panel flush", hidden: true}, h("table", {class: "activity"},
    h("thead", {}, h("tr", {}, ["Time", "What happened", "By"].map((title) => h("th", {scope: "col"}, title)))), body));
  const older = h("button", {type: "button", hidden: true, onclick: () => { limit = mostEvents; load(); }}, "Show older events");
  show(section, tools, fault, list, h("div", {class: "head"}, status, older));

  // Rows that have not changed stay, so that an update does not close a list of tables.
  const put = keyed(body, (item) => ({element: typeof item === "string" ? dayRow(item) : eventRow(item), set() {}}), JSON.stringify);

  function draw() {
    const matches = matcher(search.value);
    const about = (event) => [event.text, event.by, event.tables, event.changes?.map((c) => c.text)].join(" ");
    const shown = events.filter((event) => views[view](event) && matches(about(event)));
    put([...Map.groupBy(shown, (event) => dayOf(event.time))].flat(2));

    for (const chip of chips) chip.setAttribute("aria-pressed", String(chip.textContent === view));
    tools.hidden = events.length === 0;
    list.hidden = shown.length === 0;
    text(status, events.length === 0 ? "Nothing was recorded in the last 30 days. An event can take a minute to appear."
      : `${shown.length < events.length ? number(shown.length) + " of " : ""}${count(events.length, "event")}. Times are in ${zone}.` +
        (hasMore ? " There are older events, which are neither listed nor searched." : ""));
  }

  function stop() {
    clearTimeout(timer);
    running.abort();
  }

  function poll() {
    timer = setTimeout(() => (document.hidden ? poll() : load()), pollEvery);
  }

  async function load() {
    stop();
    running = new AbortController();
    const {signal} = running;

    try {
      const answer = await ask(`/sluice/v1${at("connectors", name, "activity")}?limit=${limit}`, {signal});
      events = answer.events;
      hasMore = answer.more;
      older.hidden = !answer.more || limit === mostEvents;
      show(fault);
      draw();
    } catch (e) {
      if (signal.aborted) return;
      show(fault, notice(e.message, "bad"));
      text(status, "");
    }
    poll();
  }

  load();
  return stop;
}
