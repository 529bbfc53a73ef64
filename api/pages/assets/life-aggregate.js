// @ts-check
// The life of a row that an event store maintains: the events of its aggregate.
import {ask, dateAndTime, h, notice} from "./ui.js";
import {at, count, how, sluice} from "./kit.js";
import {cell, membersOf, parse} from "./value.js";

// most limits the events that are drawn.
const most = 200;

/** isReadModel reports whether a table is a read model or a view of an event store. */
export async function isReadModel(table) {
  if (!table.key.includes("aggregate_id") || !table.connector || table.abandoned) return false;
  return (await ask(at("connectors", table.connector, "config") + "?secrets=hidden"))["connector.class"].endsWith("EventStore");
}

/** aggregateEvents returns the elements that show the events of an aggregate, the newest first. */
export async function aggregateEvents({connector: store, path}, /** @type {string} */ id) {
  const route = "/sluice/v1" + at("events", store);
  const types = Object.keys((await ask(route)).paths).flatMap((p) => /^\/([^/{]+)\/\{id}\/events$/.exec(p)?.[1] ?? []);
  const own = types.filter((type) => path.endsWith(`/${store}.${type}`)); // A view is not named after its type.

  const out = [];
  for (const type of own.length > 0 ? own : types) {
    const read = (query) => ask(route + at(type, id, "events") + query, {parse}).catch((e) => (e.status === 404 ? [] : Promise.reject(e)));
    const events = await read("?limit=" + (most + 1));
    if (events.length === 0) continue;

    out.push(notice(events.length > most ? `These are the first ${most} events of ${type} ${id}. The command below lists later ones too.`
      : `The event store ${store} has ${count(events.length, "event")} of ${type} ${id}.`),
    h("ol", {class: "timeline"}, events.slice(0, most).reverse().map(step)), how(sluice("events", "show", store, type, id)));
  }
  return out.length > 0 ? out : notice(`The event store ${store} has no events of ${id}.`);
}

const step = (e) => h("li", {class: "idle"},
  h("div", {class: "row"}, h("b", {}, e.event_type),
    h("span", {class: "muted small"}, `${dateAndTime(e.created_at)} · version ${e.event_version}`)),
  e.event_data && h("dl", {class: "facts mono"}, membersOf(e.event_data).map(([name, v]) => [h("dt", {}, name), h("dd", {}, cell(v))])));
