// @ts-check
// The condition for the records with a key that a user has typed: "7", "id=7", "order=7, line=2", a plain text, or bytes as "0x00ff".
import {allOf, anyOf, binary, sql} from "./clause.js";

/** @typedef {{name?: string, value: string}} Term */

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
function spellings(/** @type {string} */ text) {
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

/** hasKey returns the condition. @param {string} typed @param key the clause for the key as JSON */
export function hasKey(typed, key) {
  const terms = termsOf(typed);
  const isOneValue = terms.length === 1 && terms[0].value === typed;
  const readings = isOneValue ? [terms] : [terms, [{value: typed}]]; // A comma or an equals sign may belong to the value.
  const matches = anyOf(...readings.map((reading) => allOf(...reading.map((term) => hasField(key, term)))));

  // Most keys fail a much cheaper test for the last word that was typed.
  const word = terms.at(-1).value.match(/\w+/g)?.at(-1);
  const inJSON = word ? sql`CASE WHEN regexp_matches(${key}, ${word + "\\b"}) THEN ${matches} ELSE FALSE END` : matches;

  const bytes = /^0x([\da-f]{2})+$/i.test(typed) && typed.slice(2).match(/../g).map((pair) => parseInt(pair, 16));
  const equals = (whole) => sql`kafka_key = ${binary(whole)}`;
  return anyOf(equals(new TextEncoder().encode(typed)), bytes && equals(bytes), inJSON);
}
