// @ts-check
// The query for a page of a bronze table's records, newest first.
import {rows} from "./kit.js";
import {allOf, anyOf, listOf, sql} from "./clause.js";
import {hasKey} from "./record-key.js";

/** @typedef {Partial<Record<"key"|"text"|"operation"|"partition"|"offset"|"from"|"until", string>>} Filter its times are in UTC */

export const pageSize = 50;

// The order begins with a plain column, so that the node reads only the files whose statistics have the newest times.
const order = `kafka_timestamp DESC NULLS LAST, "offset" DESC, "partition" DESC, topic DESC`;

// olderThan is true of the records that follow a row in that order. Unlike with OFFSET, new records do not shift the pages.
function olderThan(row) {
  const time = row.kafka_timestamp;
  const losesTie = sql`"offset" < ${row.offset} OR "offset" = ${row.offset} AND
    ("partition" < ${row.partition} OR "partition" = ${row.partition} AND topic < ${row.topic})`;
  const hasNoTime = sql`kafka_timestamp IS NULL`;
  return time === null ? allOf(hasNoTime, losesTie)
    : anyOf(sql`kafka_timestamp < ${time}`, allOf(sql`kafka_timestamp = ${time}`, losesTie), hasNoTime);
}

// around is true of some rows, which are in that order, and of few others. The node can test it against the statistics of files.
function around(places) {
  const times = places.map((row) => row.kafka_timestamp);
  return allOf(sql`"offset" IN ${listOf(places.map((row) => row.offset))}`,
    times.at(-1) && sql`kafka_timestamp >= ${times.at(-1)} AND kafka_timestamp <= ${times[0]}`);
}

// hasOffset takes one offset, or a range of which either end may be missing.
function hasOffset(/** @type {string} */ range) {
  const [first, last = first] = range.split("-");
  return allOf(first && sql`"offset" >= ${first}`, last && sql`"offset" <= ${last}`);
}

// Old tables have no column key_schema.
const keySchemaOf = (table) => (table.columns.some((column) => column.name === "key_schema") ? sql`key_schema` : sql`NULL`);

// decoded returns the clauses with which the node turns the parts of a record into JSON.
function decoded(table) {
  return {
    key: sql`decode_record(kafka_key, ${keySchemaOf(table)})`, value: sql`decode_record(kafka_value, value_schema)`,
    before: sql`decode_row("before", value_schema)`, after: sql`decode_row("after", value_schema)`,
  };
}

// hasText looks for a text as it is and as JSON writes it, both in what was sent and in what is shown. A row is shown as it was sent,
// except for its numbers and times. So is a key, unless some are encoded, but its schema is no data. Only a key that matches is decoded.
function hasText(/** @type {string} */ text, {key, value, before, after}, /** @type {boolean} */ hasEncoded) {
  const sentKey = sql`CAST(kafka_key AS string)`;
  const shownKey = sql`coalesce(${key}, ${sentKey})`, shownValue = sql`coalesce(${value}, CAST(kafka_value AS string))`;
  const matches = (column) => sql`search_record(${column}, ${text})`;
  const mayHaveShownValue = /\d/.test(text) && /^[\d\s.+TZ-]+$|[":,[\]{}]/i.test(text);
  const inKey = mayHaveShownValue || hasEncoded ? matches(shownKey)
    : sql`CASE WHEN ${matches(sentKey)} THEN ${matches(shownKey)} ELSE FALSE END`;
  const others = [sql`"after"`, sql`"before"`, hasEncoded && shownValue, ...mayHaveShownValue ? [before, after] : []];
  return anyOf(...others.filter(Boolean).map(matches), inKey);
}

// hasEncodedRecords reports whether a table has more than Debezium's JSON envelopes. The statistics of its files usually answer that.
async function hasEncodedRecords(table, /** @type {AbortSignal} */ signal) {
  const query = `SELECT 1 FROM ${table.query} WHERE kafka_value IS NOT NULL OR ${keySchemaOf(table).text} IS NOT NULL LIMIT 1`;
  return (await rows(query, {signal})).rows.length > 0;
}

/** readRecords returns {records, hasOlder}. previous is the last row of the page before, if there is one. */
export async function readRecords(table, /** @type {Filter} */ filter, previous, /** @type {AbortSignal} */ signal) {
  const json = decoded(table);
  const where = allOf(
    filter.from && sql`kafka_timestamp >= ${filter.from}`,
    filter.until && sql`kafka_timestamp < ${new Date(Date.parse(filter.until) + 1000).toISOString()}`, // It includes its last second.
    filter.operation && (filter.operation === "undecoded" ? sql`operation IS NULL` : sql`operation = ${filter.operation}`),
    filter.partition && sql`"partition" = ${filter.partition}`,
    filter.offset && hasOffset(filter.offset),
    previous && olderThan(previous),
    filter.key && hasKey(filter.key, json.key),
    filter.text && hasText(filter.text, json, await hasEncodedRecords(table, signal)));

  async function select(columns, condition, limit) {
    const query = `SELECT ${columns} FROM ${table.query} WHERE ${condition.text} ORDER BY ${order} LIMIT ${limit}`;
    return (await rows(query, {params: condition.params, signal})).rows;
  }

  // If thousands of records have the same time, the node sorts whole files. So the search reads only small columns.
  const places = await select(`kafka_timestamp, "offset"`, where, pageSize + 1);
  const columns = ["*", ...Object.entries(json).map(([name, clause]) => `${clause.text} AS ${name}_json`)].join(", ");
  const records = places.length > 0 ? await select(columns, allOf(around(places), where), pageSize) : [];
  return {records, hasOlder: places.length > pageSize};
}
