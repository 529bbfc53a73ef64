// @ts-check
// The open notices of a connector, each with its repair.
import {ago, ask, h, number, show, toast} from "./ui.js";
import {at, button, copyable, count, failed, sluice} from "./kit.js";
import {remake} from "./anew.js";

// about returns the table and the subject of a notice, unless its text has them already.
function about(n) {
  const topicOfSubject = !!n.subject && n.table?.endsWith("." + n.subject);
  return [!topicOfSubject && n.table, n.subject].filter((name) => name && !n.text.includes(name));
}

const titleOf = (n) => n.title ?? n.kind;

// A group draws at most this many of its notices.
const mostInGroup = 100;

// extent says what some notices of one kind are about.
function extent(alike) {
  const tables = [...new Set(alike.map((n) => n.table).filter(Boolean))];
  return tables.length > 3 ? count(tables.length, "table") : [count(alike.length, "notice"), tables.join(", ")].filter(Boolean).join(" · ");
}

/**
 * notices returns {element, update}. update gets the number of open notices whenever the connector has changed, and whether the
 * page shows the dead letters by itself.
 * @param {string} connector
 * @param {number} most limits the lines that are drawn
 * @param {boolean} [information] whether it shows the notices on which nobody needs to act, instead of the others
 */
export function notices(connector, most, information = false) {
  const element = h("div", {class: "causes"}), path = "/sluice/v1" + at("connectors", connector, "notices");
  const page = at("console", "connectors", connector);
  let known = "", asked = 0, turn = 0;
  const dismiss = (n) => async () => {
    await ask(`${path}/${encodeURIComponent(n.kind)}/dismiss?${new URLSearchParams({table: n.table, subject: n.subject ?? ""})}`, {method: "POST"});
    toast("The notice is dismissed.");
  };
  const one = (n, heading = titleOf(n)) => h("div", {class: "cause"},
    h("div", {}, h("b", {}, heading), h("p", {}, n.text), h("p", {class: "small muted"}, [n.kind, ...about(n).filter((name) => name !== heading)].join(" · "), " · ",
      n.count > 1 && [`${number(n.count)} times, first `, ago(n.first_ms), ", last "], ago(n.last_ms)),
    n.repair && h("details", {class: "how", open: !/^sluice /.test(n.repair)}, h("summary", {}, "Repair"), copyable(n.repair))),
    h("div", {class: "row"},
      n.kind === "column-held" && h("a", {class: "button", href: page + "#columns"}, "Review the columns"),
      /^sluice connector put /m.test(n.repair) && h("a", {class: "button", href: page + "#configuration"}, "Change the configuration"),
      /^sluice table rebuild /m.test(n.repair) && button("Rebuild…", "operator", () => remake(connector, {about: n.table})),
      button("Dismiss", "operator", dismiss(n))));

  // Notices that belong together take one line, which opens to them and stays open when the list is drawn again.
  const expanded = new Set();
  const fold = (kind, name, summary, ...content) => {
    const line = h("details", {class: kind, open: expanded.has(name)}, h("summary", {}, summary), h("div", {class: "causes"}, content));
    line.addEventListener("toggle", () => line.hasAttribute("open") ? expanded.add(name) : expanded.delete(name));
    return line;
  };
  const dueTable = (due, all) => {
    const table = due.awaits_snapshot, own = [due, ...all.filter((n) => n !== due && n.awaits_snapshot === table)];
    const state = due.repair ? "needs you to request a snapshot" : "is waiting for a snapshot";
    return fold("due", table, `${table} ${state} · ${count(own.length, "notice")}`, own.map((n) => one(n)));
  };
  const group = (alike, all) => {
    const [first] = alike;
    if (first.awaits_snapshot) return dueTable(first, all);
    if (alike.length === 1) return one(first);

    return fold("alike", first.kind, [h("b", {}, titleOf(first)), h("span", {class: "muted"}, " · " + extent(alike))],
      alike.slice(0, mostInGroup).map((n) => one(n, n.table)),
      alike.length > mostInGroup && h("p", {class: "small muted"}, h("code", {}, sluice("connector", "notices", connector)),
        ` lists ${count(alike.length - mostInGroup, "more notice")}.`));
  };

  return {element, async update(/** @type {number} */ open, /** @type {boolean} */ withoutLetters) {
    const now = `${open} ${withoutLetters}`;
    if (now === known && (open === 0 || Date.now() - asked < 60000)) return;
    [known, asked] = [now, Date.now()];
    const mine = ++turn;
    try {
      const all = open === 0 ? [] : (await ask(path)).filter((n) => !withoutLetters || n.kind !== "dead-letters");
      if (mine !== turn) return;
      const shown = all.filter((n) => !!n.information === information && (!n.awaits_snapshot || n.kind === "snapshot-due"));
      const groups = [...Map.groupBy(shown, (n) => (n.awaits_snapshot ? n : n.kind)).values()];
      show(element, groups.slice(0, most).map((alike) => group(alike, all)),
        information && all.some((n) => n.information && n.awaits_snapshot) &&
          h("p", {class: "small muted"}, "The notices of tables that wait for a snapshot are listed above."),
        groups.length > most && h("p", {class: "small"}, h("a", {href: page}, count(groups.slice(most).flat().length, "more notice"))));
    } catch (e) {
      failed(element, e);
    }
  }};
}
