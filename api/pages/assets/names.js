// @ts-check
// Short names for tables, and the order in which pages show them.
import {h} from "./ui.js";
import {severity} from "./kit.js";

/** @typedef {import("./kit.js").Table} Table */

const collator = new Intl.Collator("en", {numeric: true});

/** compare orders two texts as people expect, with t2 before t10. */
export const compare = collator.compare;

/** untiered returns a path without its first directory, if that is bronze, silver or gold. */
export const untiered = (/** @type {string} */ path) => path.replace(/^(bronze|silver|gold)\//, "");

/** fullName returns the name of a table of the board. Variables in its path become asterisks. */
export const fullName = (/** @type {Table} */ t) => untiered(t.path ?? t.topics[0]).replace(/\$\{\w+\}/g, "*");

/**
 * commonPrefix returns the leading parts that all names share, such as "shop.public.". It never includes the last part of a name, nor the
 * part before a version or a number, which would say nothing alone.
 */
export function commonPrefix(/** @type {string[]} */ names) {
  let prefix = null;
  for (const name of names) {
    prefix ??= name;
    const droppable = name.replace(/([./](v?\d+|\*))+$/i, "").replace(/[^./]*$/, "");
    while (!droppable.startsWith(prefix)) prefix = prefix.replace(/[^./]*[./]?$/, "");
  }
  return prefix ?? "";
}

/**
 * shortener returns a function that gives an item's name without the prefix that it shares with the others of its group.
 * @template T @param {T[]} items @param {(item: T) => string} nameOf @param {(item: T) => string} groupOf
 * @returns {(item: T, name?: string) => string} name is another name to shorten in the same way, such as that of the item's topic
 */
export function shortener(items, nameOf, groupOf) {
  const prefixes = new Map();
  for (const [group, members] of Map.groupBy(items, groupOf)) prefixes.set(group, commonPrefix(members.map(nameOf)));
  return (item, name = nameOf(item)) => {
    const prefix = prefixes.get(groupOf(item)) ?? "";
    return name.startsWith(prefix) ? name.slice(prefix.length) : name;
  };
}

/** tableNames returns the shortener for tables of the board. Each connector is a group. */
export const tableNames = (/** @type {Table[]} */ tables) => shortener(tables, fullName, (t) => t.connector);

/** breakable returns a name as nodes that wrap after its dots and underscores, rather than within a word. */
export const breakable = (/** @type {string} */ name) => name.split(/(?<=[._/])/).flatMap((part, i) => (i > 0 ? [h("wbr"), part] : [part]));

/** widespread reports whether so many tables are unhealthy that they share a cause, which a list should not repeat in each row. */
export const widespread = (/** @type {{health?: string}[]} */ tables) => tables.filter((t) => severity(t) > 0).length > 10;

/** caughtUp reports whether no record waits for a table. Its delay then only says how long the last ones took. */
export const caughtUp = (/** @type {Table} */ t) => t.state === "RUNNING" && t.lag === 0 && !t.wait;

/** late reports whether a table is more than a minute behind, beyond two of its turns. */
export const late = (/** @type {Table} */ t) => !caughtUp(t) && t.delay_ms > 60000 + 2 * (t.wait?.turn_ms ?? 0);

// activity ranks a table by the order of magnitude of its rate, so that tables do not trade places at each update. A table that is not busy
// counts as active for five minutes after its last commit.
function activity(/** @type {Table} */ t) {
  if (t.rate > 0) return 2 + Math.floor(Math.log10(1 + t.rate));
  return Date.now() - (t.last_commit_ms ?? 0) < 300000 ? 1 : 0;
}

/** byUrgency orders tables: first those that are not healthy, then those that are behind, and then the busy ones. */
export const byUrgency = (/** @type {Table} */ a, /** @type {Table} */ b) =>
  severity(b) - severity(a) || Number(late(b)) - Number(late(a)) || activity(b) - activity(a);
