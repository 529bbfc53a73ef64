// @ts-check
// The condition for the records with a key that a user has typed: "7", "id=7", "order=7, line=2", a plain text, or bytes as "0x00ff".
import {encode, fieldsOf} from "./avro.js";
import {allOf, anyOf, binary, sql} from "./clause.js";

/** @typedef {{name?: string, value: string}} Term */

const key = sql`CAST(kafka_key AS string)`;
// The schema in a key has names and numbers too, which must not match.
const keyPayload = sql`CASE WHEN starts_with(${key}, '{"schema"') THEN substring(${key}, strpos(${key}, '"payload"')) ELSE ${key} END`;

function unquoted(/** @type {string} */ text) {
  try {
    return text.startsWith('"') ? JSON.parse(text) : text;
  } catch {
    return text;
  }
}

/** @returns {Term[]} */
function termsOf(/** @type {string} */ typed) {
  const term = /\s*(?:([^=,"]+)=)?\s*("(?:[^"\\]|\\.)*"|[^,]+)\s*(?:,|$)/g;
  const terms = [...typed.matchAll(term)].map(([, name, value]) => ({name: name?.trim(), value: unquoted(value.trim())}));
  return terms.length > 0 ? terms : [{value: typed}];
}

// spellings returns a regular expression for a text within JSON, where a writer may have escaped any punctuation or accent.
export function spellings(/** @type {string} */ text) {
  return text.replace(/\W/gu, (character) => {
    const units = character.split("").map((unit) => "\\\\u" + unit.charCodeAt(0).toString(16).padStart(4, "0")).join("");
    const short = {"\n": "|\\\\n", "\r": "|\\\\r", "\t": "|\\\\t"}[character] ?? "";
    return `(?:\\\\?\\x{${character.codePointAt(0).toString(16)}}|(?i:${units})${short})`;
  });
}

// hasField is true of JSON that has a field with the term's value, as a number or as a string.
function hasField(json, /** @type {Term} */ {name, value}) {
  const start = name ? `"${spellings(name)}"\\s*:` : `(?:^|"\\s*:)`;
  return sql`regexp_matches(${json}, ${`${start}\\s*(?:"${spellings(value)}"|${spellings(value)})\\s*(?:[,}]|$)`})`;
}

// inJSON is true of a JSON key with all terms of one reading. Most keys fail a much cheaper test for the last word that was typed.
function inJSON(/** @type {Term[][]} */ readings) {
  const word = readings[0].at(-1).value.match(/\w+/g)?.at(-1);
  const matches = anyOf(...readings.map((terms) => allOf(...terms.map((term) => hasField(keyPayload, term)))));
  return word ? sql`CASE WHEN regexp_matches(${key}, ${word + "\\b"}) THEN ${matches} ELSE FALSE END` : matches;
}

// inRow is for binary keys that cannot be compared. The row of a change event repeats the fields of its key.
function inRow(/** @type {Term[]} */ terms) {
  if (!terms.every((term) => term.name)) return null;

  const inImage = (image) => allOf(...terms.map((term) => hasField(image, term)));
  return anyOf(inImage(sql`"before"`), inImage(sql`"after"`));
}

// inAvro compares the bytes of a key if the terms give all its fields. Terms without names are the first fields.
function inAvro(/** @type {import("./avro.js").Document} */ document, /** @type {Term[]} */ terms) {
  const fields = fieldsOf(document);
  const named = terms.map((term, i) => ({name: term.name ?? fields[i]?.name, value: term.value}));
  if (!named.every((term) => fields.some((field) => field.name === term.name))) return null;

  const parts = fields.map((field) => {
    const term = named.find(({name}) => name === field.name);
    return term && encode(field.type, term.value);
  });
  if (!parts.every(Boolean) || document.end || document.zlib) return inRow(named);

  const bytes = parts.flat();
  return sql`ends_with(kafka_key, ${binary(bytes)}) AND octet_length(kafka_key) = ${document.skip + bytes.length}`;
}

/** hasKey returns the condition. @param {string} typed @param {string[]} schemas the values of the column key_schema */
export function hasKey(typed, schemas) {
  const terms = termsOf(typed);
  const isOneValue = terms.length === 1 && terms[0].value === typed;
  const readings = isOneValue ? [terms] : [terms, [{value: typed}]]; // A comma or an equals sign may belong to the value.
  const bytes = /^0x([\da-f]{2})+$/i.test(typed) && typed.slice(2).match(/../g).map((pair) => parseInt(pair, 16));

  const withSchema = (schema) => {
    const document = JSON.parse(schema);
    const matches = (reading) => (document.schemaType === "AVRO" ? inAvro(document, reading)
      : document.schemaType === "PROTOBUF" && inRow(reading));
    return allOf(sql`key_schema = ${schema}`, anyOf(...readings.map(matches)));
  };

  const equals = (whole) => sql`kafka_key = ${binary(whole)}`;
  return anyOf(equals(new TextEncoder().encode(typed)), bytes && equals(bytes), inJSON(readings), ...schemas.map(withSchema));
}
