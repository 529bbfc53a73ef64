// @ts-check
// What a row of a bronze table says about its Kafka record: the key, the value, and the fields that the event has changed.
import {badge} from "./ui.js";
import {bytesOf, hexDigits, parseExactly, read} from "./payload.js";
import {membersOf, valueText} from "./value.js";

/** operations has the name and the colour of each value of the column operation. "undecoded" stands for NULL. */
export const operations = new Map([
  ["c", ["Create", "ok"]], ["u", ["Update", "wait"]], ["d", ["Delete", "bad"]], ["r", ["Snapshot", "idle"]], ["t", ["Truncate", "bad"]],
  ["m", ["Message", "idle"]], ["tombstone", ["Tombstone", "idle"]], ["control", ["Control", "idle"]], ["erased", ["Erased", "idle"]],
  ["undecoded", ["Not decoded", "bad"]],
]);

export const operationBadge = (row) => badge(...operations.get(row.operation ?? "undecoded") ?? [row.operation]);

const hasFields = (value) => value !== null && typeof value === "object" && !Array.isArray(value);

// parse returns the value of a JSON text, or the text itself if it is not JSON.
function parse(/** @type {string} */ text) {
  try {
    return parseExactly(text);
  } catch {
    return text;
  }
}

// content returns what a key or a value means, given the JSON that the node has made of its bytes. It is undefined for other binary data.
const content = (/** @type {string|null} */ json, /** @type {string} */ base64) =>
  (json === null ? read(bytesOf(base64)) ?? undefined : parse(json));

/** keyText returns the key of a record in the form that the filter accepts, such as "order=7, line=2". It returns null for no key. */
export function keyText(row) {
  if (row.kafka_key == null) return null;
  const key = content(row.key_json, row.kafka_key);
  if (key === undefined) return "0x" + hexDigits(bytesOf(row.kafka_key));
  if (!hasFields(key)) return valueText(key);

  const quoted = (text) => (/^$|^["\s]|[,\n\r]|\s$/.test(text) ? JSON.stringify(text) : text);
  return membersOf(key).map(([name, value]) => `${name}=${quoted(valueText(value))}`).join(", ");
}

/** keyFilter returns the filter for a record's key. Only the bytes identify a key with nested values. */
export const keyFilter = (row) => (/[{[]/.test(keyText(row)) ? "0x" + hexDigits(bytesOf(row.kafka_key)) : keyText(row));

/** valueOf returns the value of a record that bronze stores whole, or undefined if it has none that can be read. */
export const valueOf = (row) => (row.kafka_value == null ? undefined : content(row.value_json, row.kafka_value));

// imageOf returns the fields of a row image as a Map, or null. MongoDB's documents are JSON within a JSON string.
function imageOf(value) {
  for (let depth = 0; depth < 2 && typeof value === "string"; depth++) value = parse(value);
  return hasFields(value) ? new Map(membersOf(value)) : null;
}

// Debezium sends these instead of a large value that an update has left as it was.
const unavailable = ["__debezium_unavailable_value", "__cflt_unavailable_value"].flatMap((text) => [text, btoa(text)]);

// withoutPadding returns only the key of a before image in which Debezium has filled in the columns that PostgreSQL did not send.
function withoutPadding(before, row) {
  if (!before || row.kafka_key == null || parse(row.source)?.connector !== "postgresql") return before;

  const key = imageOf(content(row.key_json, row.kafka_key));
  const isFiller = (value) => /^(|null|false|0(\.0+)?|AA==|\[]|\{}|1970-01-01(T00:00:00[.0]*Z?)?)$/.test(valueText(value));
  const isPadded = key && [...before].every(([name, value]) => key.has(name) || isFiller(value));
  return isPadded ? new Map([...before].filter(([name]) => key.has(name))) : before;
}

/**
 * changeOf returns the fields of a record. They are compared only if the before image is full, since a field that is missing from it
 * would look changed. A field's values are texts, null for NULL, or undefined if the image does not have the field.
 */
export function changeOf(row) {
  const before = withoutPadding(imageOf(row.before_json ?? row.before), row);
  const after = imageOf(row.after_json ?? row.after) ?? (before ? null : imageOf(valueOf(row)));
  const isDocument = !!row.before?.startsWith('"'); // A document is always whole, and may gain fields.
  const isCompared = !!before && !!after && (isDocument || [...after.keys()].every((name) => before.has(name)));

  const fields = [...new Set([...after?.keys() ?? [], ...before?.keys() ?? []])].map((name) => {
    const old = before?.get(name), now = after?.get(name);
    const isSent = (now !== undefined || isDocument) && !unavailable.includes(now) && !unavailable.includes(old);
    const shown = (value) => (value == null ? value : valueText(value));
    return {name, before: shown(old), after: shown(now), isChanged: isCompared && isSent && JSON.stringify(old) !== JSON.stringify(now)};
  });

  return {fields, isCompared, sides: [before && "before", after && "after"].filter(Boolean)};
}
