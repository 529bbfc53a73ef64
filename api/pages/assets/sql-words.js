// The words of a query: its tokens, the tables and columns of the lake, and which of them may come next.
import {rows} from "./kit.js";

/**
 * @typedef {{kind: string, text: string, at: number}} Token
 * @typedef {{text: string, detail: string}} Offer
 * @typedef {{from: number, to: number, offers: Offer[]}} Completion the offers replace the text between from and to
 */

const keywords = `SELECT FROM WHERE GROUP BY ORDER HAVING LIMIT OFFSET AS ASC DESC AND OR NOT NULL NULLS TRUE FALSE IS IN LIKE ILIKE BETWEEN
  CASE WHEN THEN ELSE END JOIN LEFT RIGHT FULL INNER OUTER CROSS ON USING WITH UNION EXCEPT INTERSECT ALL DISTINCT EXISTS INTERVAL FILTER
  OVER OF SHOW DESCRIBE`.split(/\s+/);
const functions = `count sum avg min max coalesce nullif greatest least cast try_cast abs ceil floor round concat lower upper trim length
  substring replace starts_with ends_with contains now date_trunc date_diff date_add date_format extract`.split(/\s+/);

const forms = {
  space: /\s+/, comment: /--.*/, string: /'(?:[^']|'')*'?/, quoted: /"(?:[^"]|"")*"?|`[^`]*`?/, number: /\d[\d_]*(?:\.\d*)?(?:e[+-]?\d+)?/,
  call: /[\p{L}_][\p{L}\p{N}_]*(?=\()/u, word: /[\p{L}_$][\p{L}\p{N}\p{M}_$]*/u, sign: /[^]/,
};
const token = new RegExp(Object.values(forms).map((f) => `(${f.source})`).join("|"), "giu"), kinds = Object.keys(forms);

/** tokens splits any text, also one that is half written. @type {(text: string) => Token[]} */
export const tokens = (text) => [...text.matchAll(token)].map((m) => {
  const kind = kinds[m.slice(1).findIndex((part) => part !== undefined)];
  const keyword = (kind === "word" || kind === "call") && text[m.index - 1] !== "." && keywords.includes(m[0].toUpperCase());
  return {kind: keyword ? "keyword" : kind, text: m[0], at: m.index};
});

/** quote writes the name of a column for a query. @type {(name: string) => string} */
export const quote = (name) =>
  (/^[a-z_]\w*$/i.test(name) && !keywords.includes(name.toUpperCase()) ? name : `"${name.replaceAll('"', '""')}"`);

const bare = (name) => name.replace(/["`]/g, "").toLowerCase();

const asked = new Map();

// cached returns the rows of a statement, which may be ten seconds old.
function cached(sql) {
  if (!(asked.get(sql)?.until > Date.now())) asked.set(sql, {until: Date.now() + 10000, rows: rows(sql, {most: Infinity})});
  return asked.get(sql).rows.then((r) => r.rows);
}

/** tables returns the names of the tables that the user may read, gold and silver first. @type {() => Promise<string[]>} */
export async function tables() {
  const rank = (name) => ["silver", "gold"].indexOf(name.split(".")[0]);
  return (await cached("SHOW TABLES")).map((r) => r.table).sort((a, b) => rank(b) - rank(a));
}

/** columns returns those of a table, with Sluice's own last. @type {(table: string) => Promise<{column: string, type: string}[]>} */
export const columns = async (table) =>
  (await cached("DESCRIBE " + table)).toSorted((a, b) => a.column.startsWith("_") - b.column.startsWith("_"));

// phrases returns the tokens that mean something, with each name such as silver."a.b" as one.
function phrases(text) {
  const out = [];
  for (const t of tokens(text)) {
    const last = out.at(-1), name = t.kind === "word" || t.kind === "quoted";
    if (last?.kind === "name" && last.at + last.text.length === t.at && (t.text === "." || name)) last.text += t.text;
    else if (t.kind !== "space" && t.kind !== "comment") out.push({...t, kind: name ? "name" : t.kind});
  }
  return out;
}

const is = (t, ...words) => words.includes(t?.text.toUpperCase());

// beforeTable reports whether a table follows the phrase at i. It does not in extract(year FROM x) and IS DISTINCT FROM x.
const beforeTable = (all, i) => is(all[i], "FROM", "JOIN", "DESCRIBE") && !is(all[i - 3], "EXTRACT") && !is(all[i - 1], "DISTINCT");

/** sources returns the tables that a query names. @type {(text: string) => {name: string, alias: string}[]} */
export function sources(text) {
  const all = phrases(text);
  return all.flatMap((t, i) => {
    if (t.kind !== "name" || !beforeTable(all, i - 1)) return [];
    const alias = all[is(all[i + 1], "AS") ? i + 2 : i + 1], name = bare(t.text);
    return [{name, alias: alias?.kind === "name" ? bare(alias.text) : name.split(".").at(-1)}];
  });
}

/** unordered returns a query without its final ORDER BY, unless that decides which rows it has. @type {(text: string) => string} */
export function unordered(text) {
  let depth = 0;
  const outer = phrases(text).filter((t) => (depth += (t.text === "(") - (t.text === ")")) === 0);
  const i = outer.findIndex((t, k) => is(t, "ORDER") && is(outer[k + 1], "BY"));
  return i < 0 || outer.slice(i).some((t) => is(t, "LIMIT", "OFFSET", "FETCH")) ? text : text.slice(0, outer[i].at).trimEnd();
}

/**
 * complete returns what may be written at the cursor.
 * @param {string} text
 * @param {number} cursor
 * @param {boolean} wanted the user has asked for it, and gets offers although nothing is typed yet
 * @returns {Promise<Completion|null>}
 */
export async function complete(text, cursor, wanted) {
  const before = text.slice(0, cursor), last = tokens(before).at(-1), all = phrases(before);
  if (["string", "comment", "number"].includes(last?.kind)) return null;
  const begun = last && (["word", "quoted", "keyword"].includes(last.kind) || all.at(-1)?.kind === "name" && last.text === ".");
  const {text: typed, at} = begun ? all.pop() : {text: "", at: cursor};
  const inQuotes = typed.split('"').length % 2 === 0;
  const to = cursor + ((inQuotes ? /^[\w.-]*"/ : /^\w*/).exec(text.slice(cursor))?.[0].length ?? 0);
  const known = await tables().catch(() => []); // the list of tables shows the reason
  if (beforeTable(all, all.length - 1)) return matching(known.map((t) => ({text: t, detail: "table"})), typed, at, to);
  if (!wanted && (typed === "" || is(all.at(-1), "AS") || all.at(-1)?.kind === "name" && typed.length < 2)) return null;

  const [, alias, rest] = /^(?:("[^"]*"|[^."]+)\.)?(.*)$/s.exec(typed), offers = new Map();
  const afterValue = ["name", "number", "string"].includes(all.at(-1)?.kind) || is(all.at(-1), ")");
  for (const s of afterValue ? [] : sources(text)) {
    const table = known.find((t) => bare(t) === s.name) ?? known.find((t) => bare(t).endsWith("." + s.name));
    if (!table || alias && bare(alias) !== s.alias) continue;
    for (const c of await columns(table).catch(() => [])) offers.set(c.column, {text: quote(c.column), detail: c.type});
  }
  const words = alias || !wanted && rest.length < 2 ? []
    : [...keywords.map((k) => ({text: k, detail: ""})), ...(afterValue ? [] : functions.map((f) => ({text: f + "(", detail: "function"})))];
  return matching([...offers.values(), ...words.filter((w) => bare(w.text).startsWith(bare(rest)))], rest, cursor - rest.length, to);
}

// matching returns the offers that begin with what is typed, then those with a part that does. A complete word needs none.
function matching(offers, typed, from, to) {
  const part = bare(typed), begins = (o) => bare(o.text).startsWith(part);
  const closed = /^[^"]*("[^"]*")+$/.test(typed);
  if (offers.some((o) => o.text.toLowerCase() === typed.toLowerCase() || closed && bare(o.text) === part)) return null;
  const inside = (o) => !begins(o) && [".", "_", "/", "-"].some((sign) => bare(o.text).includes(sign + part));
  return {from, to, offers: [...offers.filter(begins), ...offers.filter(inside)]};
}
