// @ts-check
// The database of a source: its URL, and the choice of its tables.
import {ask, h, notice, show, toast} from "./ui.js";
import {at, button, copyable, count, dialog, failed, text} from "./kit.js";
import {commonPrefix} from "./names.js";
import {checklist, pattern} from "./pick.js";

/**
 * @typedef {{name: string, key: string[], estimated_rows: number, selected?: boolean, inherits_from?: string[],
 *   problem?: {text: string, repair?: string}}} Entry
 */

const examples = {mysql: "mysql://user:password@host:3306/database", mongo: "mongodb://user:password@host:27017/database",
  postgres: "postgres://user:password@host:5432/database"};

// listKeys returns the two properties that select the tables of a class.
const listKeys = (/** @type {string} */ kind) => ["include", "exclude"].map((k) => `${/mongo/i.test(kind) ? "collection" : "table"}.${k}.list`);

const finding = (f, /** @type {string} */ kind) => h("div", {class: "how"}, notice(f.text, kind), f.repair && copyable(f.repair));

/**
 * obstacles returns notices about what keeps a source from running, each with its repair.
 * @param {Record<string, string>} config @param {Entry[]} listed the tables whose problems the page shows by itself
 */
export async function obstacles(config, listed = []) {
  const findings = await ask("/sluice/v1/database/check", {method: "POST", body: config});
  return findings.filter((f) => !f.warning && !listed.some((t) => t.problem?.text === f.text)).slice(0, 20).map((f) => finding(f, "bad"));
}

/**
 * tableChoice lists the tables of a database. lists returns the properties that select the checked ones; the one that is not needed is null.
 * @param {Entry[]} tables @param {string} kind the class of the source
 * @param {boolean} open whether tables that are created later are read @param {() => void} changed
 * @param {(name: string) => boolean} isCopied such a table goes on although its parent is excluded
 */
function tableChoice(tables, kind, open, changed, isCopied = () => false) {
  const [include, exclude] = listKeys(kind), prefix = commonPrefix(tables.map((t) => t.name));
  const later = h("input", {type: "checkbox", checked: open, onchange: () => { recount(); changed(); }});
  const total = h("span", {class: "muted", role: "status"});
  const note = (/** @type {Entry} */ t) => (t.problem ? h("span", {class: "error"}, "cannot be read yet")
    : [t.estimated_rows > 0 && "about " + count(t.estimated_rows, "row"), t.key.length === 0 && "no key"].filter(Boolean).join(" · "));
  let chosen = new Set(tables.filter((t) => t.selected).map((t) => t.name));
  const recount = () => {
    const excluded = new Set(tables.map((t) => t.name).filter((name) => later.checked && !chosen.has(name)));
    for (const t of tables) if (t.inherits_from?.some((parent) => excluded.has(parent)) && !isCopied(t.name)) chosen.delete(t.name);
    list.check((name) => chosen.has(name));
    text(total, `${chosen.size} of ${count(tables.length, "table")}` + (prefix && ` in ${prefix.slice(0, -1)}`));
  };
  const list = checklist("tables", tables.map((t) => ({name: t.name, label: t.name.slice(prefix.length), note: note(t)})), (names) => {
    chosen = new Set(names);
    recount();
    changed();
  }, total);
  recount();
  const unreadable = tables.filter((t) => t.problem);
  return {
    element: h("div", {class: "group-list many"}, list.element, h("label", {class: "row"}, later, "Also read tables that are created later"),
      unreadable.length > 0 && h("details", {class: "group"},
        h("summary", {class: "error"}, `${count(unreadable.length, "table")} cannot be read yet`),
        h("div", {class: "group-list"}, unreadable.slice(0, 20).map((t) => finding(t.problem, "wait"))))),
    // An empty include list would select all tables.
    empty: () => chosen.size === 0 && !later.checked,
    lists() {
      const names = (/** @type {boolean} */ checked) => tables.filter((t) => chosen.has(t.name) === checked).map((t) => pattern(t.name)).join(",") || null;
      return {[include]: later.checked ? null : names(true), [exclude]: later.checked ? names(false) : null};
    },
  };
}

/** chooseTables lets the user change which tables an existing source reads. @param {string} source @param {string} kind its class */
export async function chooseTables(source, kind) {
  const rest = at("connectors", source);
  const [tables, config] = await Promise.all([ask("/sluice/v1" + rest + "/source/tables"), ask(rest + "/config?secrets=hidden")]);
  const lists = listKeys(kind).map((key) => config[key] ?? ""), known = new Set(tables.map((t) => pattern(t.name)));
  const patterns = lists.flatMap((list) => list.split(",")).filter((p) => p && !known.has(p));
  const status = await ask("/sluice/v1" + rest + "/source").catch(() => null); // A source that is not running cannot tell.
  const isCopied = (/** @type {string} */ name) => !status?.tables?.length || status.tables.some((t) => t.name === name);
  const choice = tableChoice(tables, kind, !lists[0], () => {}, isCopied), fault = h("div");
  await dialog(`Choose the tables of ${source}`, (done) => [choice.element,
    patterns.length > 0 && notice(`Saving replaces these patterns by the names of the tables: ${patterns.join(", ")}`, "wait"),
    h("p", {class: "muted"}, "Tables that you add are copied. Those that you remove stay in the lake, and are no longer updated."), fault,
    h("div", {class: "actions"}, h("button", {type: "button", onclick: () => done()}, "Cancel"), button("Save", "operator", async () => {
      try {
        if (choice.empty()) throw new Error("Choose at least one table.");
        await ask(rest + "/config", {method: "PATCH", body: choice.lists()});
        done();
        toast("The source restarts with these tables.");
      } catch (e) {
        failed(fault, e);
      }
    }, {class: "primary"}))], true);
}

/**
 * databasePicker asks for the URL of a new source's database, and lists its tables. Without a URL it uses the settings of the form.
 * @param {import("./pick.js").Draft} draft
 * @param {(config: Record<string, string>, before: string[]) => void} adopt takes the settings of a URL, which replace those of the one before
 */
export function databasePicker(draft, adopt) {
  const kind = () => draft.config()["connector.class"];
  const url = h("input", {id: "database-url", autocomplete: "off", autocapitalize: "none", spellcheck: "false", "aria-describedby": "database-url-doc",
    placeholder: Object.entries(examples).find(([word]) => kind().toLowerCase().includes(word))?.[1] ?? examples.mysql,
    onkeydown: (e) => { if (e.key === "Enter") go.click(); }});
  const place = h("div", {class: "group-list"}), go = button("List the tables", "operator", look, {class: "primary"});
  let adopted = "", keys = [], remarks = [], choice = null;

  // read applies the URL if it has changed. It is not applied while the user types, since half an address names another server.
  async function read() {
    const typed = url.value.trim();
    if (!typed || typed === adopted) return;
    const answer = await ask("/sluice/v1/database/config", {method: "POST", body: {url: typed}});
    adopt(answer.config, keys);
    keys = Object.keys(answer.config);
    remarks = answer.remarks;
    adopted = typed;
    if (choice) for (const key of listKeys(kind())) draft.set(key, null); // they name tables of the other database
    choice = null;
    show(place);
  }

  async function look() {
    try {
      await read();
      show(place, h("p", {class: "muted"}, "Checking the database…"));
      const [include, exclude] = listKeys(kind()), config = draft.config(), {[include]: included, [exclude]: excluded, ...unfiltered} = config;
      const list = (body) => ask("/sluice/v1/database/tables", {method: "POST", body});
      const all = await list(unfiltered), selected = new Set((included || excluded ? await list(config) : all).map((t) => t.name));
      choice = tableChoice(all.map((t) => ({...t, selected: selected.has(t.name)})), kind(), !included, () => {
        for (const [key, value] of Object.entries(choice.lists())) draft.set(key, value);
      });
      show(place, remarks.map((r) => notice(r, "wait")), await obstacles(config, all), choice.element);
    } catch (e) {
      failed(place, e);
    }
  }

  return {
    element: h("section", {class: "panel group-list"}, h("div", {class: "field"}, h("label", {for: "database-url"}, h("b", {}, "Database URL")),
      h("div", {class: "url"}, url, go),
      h("small", {id: "database-url-doc"}, "The connection string that your application uses. It fills in the settings below.")), place),
    // settle applies a URL that was only typed, and throws if the choice cannot be saved.
    async settle() {
      await read();
      if (choice?.empty()) throw new Error("Choose at least one table.");
    },
  };
}
