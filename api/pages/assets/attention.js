// @ts-check
// What is wrong with connectors, and the buttons that repair it.
import {ask, h, number, show, toast} from "./ui.js";
import {at, button, condition, copyable, keyed, redraw, severity, text} from "./kit.js";
import {notices} from "./notices.js";

/** @typedef {import("./kit.js").Connector} Connector */

/** attention lists the connectors that are not healthy, the worst first. @param {number} most how many it shows */
export function attention(most) {
  const list = h("div", {class: "group-list"}), more = h("a", {href: "/console"});
  const element = h("section", {class: "group-list", "aria-label": "Needs attention", hidden: true}, list, more);
  const put = keyed(list, (/** @type {Connector} */ {name, mirror_source: shown = name}) => {
    const state = h("span"), wrong = problem(name, 2);
    const card = h("article", {}, h("div", {class: "row"}, h("h3", {}, h("a", {href: at("console", "connectors", shown)}, shown)), state), wrong.element);
    return {element: card, set(/** @type {Connector} */ c) {
      card.className = "panel problem " + (severity(c) >= 2 ? "bad" : "wait");
      redraw(state, [c.state, c.health], () => condition(c));
      wrong.set(c);
    }};
  }, (c) => c.name);
  return {element, set(/** @type {Connector[]} */ connectors) {
    const ill = connectors.filter((c) => severity(c) > 0).sort((a, b) => severity(b) - severity(a) || a.name.localeCompare(b.name));
    element.hidden = ill.length === 0;
    more.hidden = ill.length <= most;
    text(more, `${ill.length - most} more need attention`);
    put(ill.slice(0, most));
  }};
}

// sequel returns the lines of a task's trace that its first line announces, such as statements to paste.
function sequel(/** @type {string} */ name, /** @type {string} */ first) {
  const place = h("div", {class: "how"});
  ask("/sluice/v1" + at("connectors", name, "tasks")).then((tasks) => {
    const trace = tasks.map((t) => t.trace ?? "").find((t) => t.includes("\n") && t.split("\n")[0].endsWith(first.slice(-40)));
    show(place, trace && copyable(trace.slice(trace.indexOf("\n") + 1)));
  }, (e) => show(place, e.message));
  return place;
}

/** hasOwnProblem reports whether a connector has a problem that it has not only inherited. @param {Connector} c */
export const hasOwnProblem = (c) => c.state !== "RUNNING" || c.failed > 0 || c.notices > 0 || c.dead_letters > 0 || c.troubled > 0 && !c.trouble_harmless;

/** problem shows why a connector is not healthy. @param {string} name @param {number} most how many notices it shows */
export function problem(name, most) {
  const cause = h("div", {class: "cause"}), letters = h("div", {class: "cause"}), open = notices(name, most), total = h("b", {});
  const rest = at("connectors", name), page = at("console", "connectors", name);
  const configure = () => h("a", {class: "button", href: page + "#configuration"}, "Change the configuration");
  const order = (path, method, done) => async () => { await ask(rest + path, {method}); toast(done); };
  return {element: h("div", {class: "causes"}, cause, letters, open.element), set(/** @type {Connector} */ c) {
    const halted = c.state === "PAUSED" || c.state === "STOPPED", failed = c.failed > 0 || c.state === "FAILED";
    const why = halted ? `It is ${c.state.toLowerCase()}, so its tables are not updated.`
      : c.health === "stalled" ? c.health_reason : (!c.trouble_harmless && c.trouble) || (c.notices === 0 && c.health_reason);
    const repeats = !!c.dead_letter_reason && !!why && why.includes(c.dead_letter_reason);
    redraw(cause, [why, halted, failed, c.health], () => why && [h("div", {}, h("p", {}, why), why.endsWith(":") && sequel(name, why)), h("div", {class: "row"},
      halted ? button("Resume", "operator", order("/resume", "PUT", "It continues where it was."), {class: "primary"})
      : failed ? [button("Restart failed tasks", "operator", order("/restart?onlyFailed=true&includeTasks=true", "POST", "The tasks restart."),
        {class: "primary"}), configure()] : h("a", {class: "button", href: page + "#tasks"}, "Show the tasks"))]);
    text(total, number(c.dead_letters));
    redraw(letters, [Math.min(c.dead_letters, 2), c.dead_letter_reason, repeats, failed], () => c.dead_letters > 0 && [
      h("p", {}, total, c.dead_letters === 1 ? " open dead letter" : " open dead letters", !repeats && c.dead_letter_reason && ": " + c.dead_letter_reason),
      h("div", {class: "row"}, h("a", {class: "button", href: "/console/dead-letters?connector=" + encodeURIComponent(name)}, "Show them"),
        !failed && configure())]);
    open.update(c.notices, c.dead_letters > 0);
  }};
}
