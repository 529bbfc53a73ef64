// @ts-check
// The dialog that masks a column in silver, or excludes it. It shows the node's warnings before anything is saved.
import {ask, h, notice, show} from "./ui.js";
import {at, button, concealed, dialog, how, sluice} from "./kit.js";

/** @typedef {{sink: string, topic: string, column: string, bronze: string, silver: string}} Column */

const saltKey = "silver.columns.mask.salt", includeKey = "silver.columns.include";
const ways = {
  Mask: {key: "silver.columns.mask", effect: "New rows in silver get a salted hash instead of the value."},
  Exclude: {key: "silver.columns.exclude", effect: "New rows in silver do not get the value, unless it identifies the row."},
};

export const entriesOf = (list = "") => list.split(",").map((entry) => entry.trim()).filter(Boolean);
const override = (topic, key) => `topic.override.${topic}.${key}`;

// listsWith returns the lists that hide a column in one topic, or in all if topic is empty. A topic's own list replaces the connector's.
// So a new one must repeat the connector's entries, and a column of all topics must join every list.
function listsWith(/** @type {Record<string, string>} */ config, key, column, topic) {
  // A table cannot have lists of both kinds. An empty include list would show all columns.
  const included = entriesOf(config[override(topic, includeKey)] ?? config[includeKey]);
  if (topic && key === ways.Exclude.key && included.length > 1 && included.includes(column)) {
    return {[override(topic, includeKey)]: included.filter((entry) => entry !== column).join(",")};
  }

  const overrides = Object.keys(config).filter((name) => name.startsWith("topic.override.") && name.endsWith("." + key));
  return Object.fromEntries((topic ? [override(topic, key)] : [key, ...overrides]).map((name) => {
    const entries = entriesOf(config[name] ?? config[key]);
    return [name, [...new Set([...entries, column])].join(",")];
  }));
}

// validate returns the errors of a patch, and the warnings that `sluice connector put --patch` prints for it.
async function validate(sink, config, patch) {
  const route = at("connector-plugins", config["connector.class"], "config", "validate");
  const report = await ask(`${route}?warnings=true&connector=${encodeURIComponent(sink)}`, {method: "PUT", body: {...config, ...patch}});
  const aboutPatch = (report.warnings ?? []).filter((warning) => warning.split(/:? /)[0] in patch);
  return {
    errors: report.configs.flatMap((c) => c.value.errors.slice(0, 1)),
    warnings: [...new Set([...(report.effects ?? []).map((effect) => effect.text), ...aboutPatch])],
  };
}

/**
 * hideColumn resolves to true if the sink was changed.
 * @param {"Mask"|"Exclude"} way @param {Column} column
 */
export async function hideColumn(way, {sink, topic, column, bronze, silver}) {
  const route = at("connectors", sink, "config"), {key, effect} = ways[way];
  let turn = 0, timer = 0, reviewed = "";

  const scope = h("select", {name: "scope", onchange: review},
    h("option", {value: ""}, `In all tables of ${sink}`), h("option", {value: topic, selected: true}, `Only in ${topic}`));
  const salt = h("input", {name: "salt", autocomplete: "off", spellcheck: "false", placeholder: "${env:MASK_SALT}", oninput: review});
  const saltField = h("label", {class: "field", hidden: true}, h("span", {}, "Salt"), salt,
    h("small", {}, "A secret text, or better a reference to one (docs/hiding.md)."));
  const verdict = h("div", {class: "group-list", "aria-live": "polite"});

  // plan reads the configuration each time, since the patch replaces lists that somebody else may have changed.
  async function plan() {
    const config = await ask(route + "?secrets=hidden");
    const needsSalt = way === "Mask" && !config[saltKey] && !config[override(scope.value, saltKey)];
    return {config, needsSalt, patch: {...listsWith(config, key, column, scope.value), ...needsSalt && {[saltKey]: salt.value}}};
  }

  async function check(mine) {
    const {config, needsSalt, patch} = await plan();
    const lacksSalt = needsSalt && !patch[saltKey];
    const {errors = [], warnings = []} = lacksSalt ? {} : await validate(sink, config, patch);
    if (mine !== turn) return;

    const shown = Object.entries(patch).map(([name, value]) => [name, concealed(name, value)]);
    const words = shown.map(([name, value]) => `${name}=${value}`);
    show(verdict, errors.map((error) => notice(error, "bad")), warnings.map((warning) => notice(warning, "wait")),
      h("p", {class: "muted"}, "If a file defines the connector, add these lines to it, or applying it reveals the column again:"),
      h("pre", {tabindex: "0"}, shown.map(([name, value]) => `${name}: ${JSON.stringify(value)}`).join("\n")),
      how(sluice("connector", "put", sink, "--patch", ...words)));
    saltField.hidden = !needsSalt;
    save.disabled = lacksSalt || errors.length > 0;
    reviewed = JSON.stringify(patch);
  }

  function review() {
    const mine = ++turn;
    save.disabled = true;
    show(verdict, h("p", {class: "muted"}, "Checking…"));
    clearTimeout(timer);
    timer = setTimeout(() => check(mine).catch((e) => mine === turn && fail(e)), 300);
  }

  function fail(/** @type {Error} */ e) {
    save.disabled = true;
    show(verdict, notice(e.message, "bad"), h("p", {}, h("button", {type: "button", onclick: review}, "Try again")));
  }

  let close = (/** @type {boolean} */ _) => {};
  const save = button(way, "operator", async () => {
    try {
      const {patch} = await plan();
      if (JSON.stringify(patch) !== reviewed) throw new Error("Somebody has just changed the connector, so nothing was saved.");
      await ask(route, {method: "PATCH", body: patch});
      close(true);
    } catch (e) {
      fail(e);
    }
  }, {class: "primary"});

  review();
  return dialog(`${way} ${column}?`, (done) => {
    close = done;
    return [h("p", {}, effect, silver === "shown" && " Earlier rows stay readable until the table is rebuilt.",
      bronze === "stored" ? " Bronze keeps the values." : " Bronze does not store the values, so they cannot be restored."),
      h("label", {class: "field"}, h("span", {}, "Where"), scope), saltField, verdict,
      h("div", {class: "actions"}, h("button", {type: "button", onclick: () => done(false)}, "Cancel"), save)];
  }, "medium");
}
