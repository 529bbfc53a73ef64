// @ts-check
// The open notices of a connector, each with its repair.
import {ago, ask, h, number, show, toast} from "./ui.js";
import {at, button, copyable, count, failed} from "./kit.js";
import {remake} from "./anew.js";

// about returns the table and the subject of a notice, unless its text has them already.
function about(n) {
  const topicOfSubject = !!n.subject && n.table?.endsWith("." + n.subject);
  return [!topicOfSubject && n.table, n.subject].filter((name) => name && !n.text.includes(name));
}

/**
 * notices returns {element, update}. update gets the number of open notices whenever the connector has changed, and whether the
 * page shows the dead letters by itself.
 * @param {string} connector
 * @param {number} most limits what is drawn: a connector with hundreds of tables may have a notice for each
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
  const one = (n) => h("div", {class: "cause"},
    h("div", {}, h("p", {}, n.text), h("p", {class: "small muted"}, [n.kind, ...about(n)].join(" · "), " · ",
      n.count > 1 && [`${number(n.count)} times, first `, ago(n.first_ms), ", last "], ago(n.last_ms)),
    n.repair && h("details", {class: "how", open: !/^sluice /.test(n.repair)}, h("summary", {}, "Repair"), copyable(n.repair))),
    h("div", {class: "row"},
      /^sluice connector put /m.test(n.repair) && h("a", {class: "button", href: page + "#configuration"}, "Change the configuration"),
      /^sluice table rebuild /m.test(n.repair) && button("Rebuild…", "operator", () => remake(connector, {about: n.table})),
      button("Dismiss", "operator", dismiss(n))));
  // A table that waits for a snapshot takes one line, which opens to its notices.
  const expanded = new Set();
  const folded = (due, all) => {
    const table = due.awaits_snapshot, own = [due, ...all.filter((n) => n !== due && n.awaits_snapshot === table)];
    const state = due.repair ? "needs you to request a snapshot" : "is waiting for a snapshot";
    const line = h("details", {class: "due", open: expanded.has(table)},
      h("summary", {}, `${table} ${state} · ${count(own.length, "notice")}`), h("div", {class: "causes"}, own.map(one)));
    line.addEventListener("toggle", () => line.hasAttribute("open") ? expanded.add(table) : expanded.delete(table));
    return line;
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
      show(element, shown.slice(0, most).map((n) => n.awaits_snapshot ? folded(n, all) : one(n)),
        information && all.some((n) => n.information && n.awaits_snapshot) &&
          h("p", {class: "small muted"}, "The notices of tables that wait for a snapshot are listed above."),
        shown.length > most && h("p", {class: "small"}, h("a", {href: page}, count(shown.length - most, "more notice"))));
    } catch (e) {
      failed(element, e);
    }
  }};
}
