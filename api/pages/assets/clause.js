// @ts-check
// Parts of a query together with their parameters, so that what a user has typed never becomes SQL.
import {hexDigits} from "./payload.js";

class Clause {
  constructor(/** @type {string} */ text, params = []) {
    this.text = text;
    this.params = params;
  }
}

/** sql is the tag of a template. Clauses in the template become part of its text, and all other values become parameters. */
export function sql(/** @type {TemplateStringsArray} */ texts, ...values) {
  const parts = values.map((value) => (value instanceof Clause ? value : new Clause("?", [value])));
  return new Clause(texts.map((text, i) => text + (parts[i]?.text ?? "")).join(""), parts.flatMap((part) => part.params));
}

/** binary returns a literal, since a parameter cannot have bytes. */
export const binary = (/** @type {Iterable<number>} */ bytes) => new Clause(`x'${hexDigits(bytes)}'`);

function join(clauses, operator, neutral) {
  const given = clauses.filter(Boolean);
  return new Clause(`(${given.map((clause) => `(${clause.text})`).join(operator) || neutral})`, given.flatMap((clause) => clause.params));
}

/** listOf returns the list for IN. */
export const listOf = (values) => new Clause(`(${values.map(() => "?").join(", ")})`, values);

/** allOf and anyOf join conditions. They skip an empty value in place of a condition. */
export const allOf = (...clauses) => join(clauses, " AND ", "TRUE");
export const anyOf = (...clauses) => join(clauses, " OR ", "FALSE");
