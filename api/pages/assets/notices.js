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
  return {element, async update(/** @type {number} */ open, /** @type {boolean} */ withoutLetters) {
    const now = `${open} ${withoutLetters}`;
    if (now === known && (open === 0 || Date.now() - asked < 60000)) return;
    [known, asked] = [now, Date.now()];
    const mine = ++turn;
    try {
      const all = open === 0 ? [] : (await ask(path)).filter((n) => !!n.information === information && (!withoutLetters || n.kind !== "dead-letters"));
      if (mine !== turn) return;
      show(element, all.slice(0, most).map(one),
        all.length > most && h("p", {class: "small"}, h("a", {href: page}, count(all.length - most, "more notice"))));
    } catch (e) {
      failed(element, e);
    }
  }};
}
