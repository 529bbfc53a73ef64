// The list of connectors, with their state, lag and problems.
import {duration, empty, h, number, show} from "./ui.js";
import {at, board, condition, joinMirrors, keyed, limits, main, matcher, severity, sluice, since, text, trend} from "./kit.js";
import {compare} from "./names.js";
import {paging} from "./paging.js";
import {sorting} from "./sorting.js";

const pages = paging("connectors", arrange);
const search = h("input", {type: "search", "aria-label": "Filter connectors", placeholder: "Filter: name, class, state, problem", oninput: pages.restart});
const chips = h("div", {class: "row", role: "group", "aria-label": "Show only"});
const body = h("tbody");
const order = sorting([{name: "Connector", class: "c-name", by: (c) => c.name}, {name: "State", class: "c-state", by: severity, down: true},
  {name: "Tasks", class: "c-tasks number", by: (c) => c.tasks}, {name: "Lag", class: "c-lag number", by: (c) => c.lag},
  {name: "Newest row", class: "c-age", by: (c) => c.newest_ms || null, down: true},
  {name: "Problem", class: "c-wrong", by: (c) => c.notices + c.dead_letters + c.troubled, down: true}], pages.restart);
const list = h("div", {class: "panel flush"}, h("table", {class: "connectors"}, order.head, body));
const place = h("div", {}, h("p", {class: "muted"}, "Loading the cluster status…"));
const none = h("p", {class: "muted", role: "status", hidden: true}, "No connector matches.");
const trails = new Map();
let rows = new Map(), all = new Map(), only = "";

const {live, lost} = board({of: "connector"}, (received, _, news) => {
  const idOf = new Map([...received].map(([id, c]) => [c.name, id])), rowOf = (id) => idOf.get(received.get(id)?.mirror_source) ?? id;
  all = new Map(joinMirrors([...received.values()]).map((c) => [idOf.get(c.name), c]));
  for (const [id, t] of Object.entries(news.trails ?? {})) trails.set(rowOf(id), t);
  if (all.size === 0) {
    show(place, empty("No connectors yet", "A connector reads topics and keeps tables up to date. Pick topics or a database, and see what they would become.",
      sluice("connector", "create", "shop", "connector.class=LakehouseSink", "topics=shop.public.orders")));
  } else if (!list.isConnected) show(place, list, none);
  summary();
  arrange();
});

show(main, h("div", {class: "head"}, h("h1", {}, "Connectors"), live, h("a", {class: "button primary", href: "/console/create"}, "New connector")),
  lost, limits("operator"), h("div", {class: "tools-row"}, search, chips, pages.element), place);

addEventListener("keydown", (e) => {
  if (e.key !== "/" || e.target.closest("input, textarea, select, dialog")) return;
  e.preventDefault();
  search.focus();
});

// arrange draws a page of the connectors that match. Unless the user sorts them, the connectors that are not healthy come first.
function arrange() {
  const ids = new Map([...all].map(([id, c]) => [c, id]));
  const matches = matcher(search.value);
  const about = (c) => [c.name, c.class, c.state, c.health, c.health_reason, c.trouble, c.dead_letter_reason].join(" ");
  const usual = [...all.values()].filter((c) => matches(about(c)) && (!only || kinds[only](c)))
    .sort((a, b) => severity(b) - severity(a) || compare(a.name, b.name));
  rows = draw(pages.current(order.sorted(usual)).map((c) => ids.get(c)));
  none.hidden = usual.length > 0;
  tick();
}

// kinds are the filters of the list.
const kinds = {
  failed: (c) => c.state === "FAILED" || c.failed > 0,
  stalled: (c) => c.health === "stalled",
  waiting: (c) => c.trouble && !c.trouble_harmless && !kinds.failed(c) && !kinds.stalled(c),
  "with notices": (c) => c.notices > 0,
  "with dead letters": (c) => c.dead_letters > 0,
  paused: (c) => c.state === "PAUSED" || c.state === "STOPPED",
};

function summary() {
  const values = [...all.values()];
  const counts = [["", `All ${number(values.length)}`], ...Object.entries(kinds).map(([k, is]) => [k, values.filter(is).length]).filter(([k, n]) => n || k === only)
    .map(([k, n]) => [k, `${n} ${k}`])];
  const said = JSON.stringify([counts, only]);
  if (chips.dataset.said === said) return;
  const focused = chips.contains(document.activeElement) && document.activeElement.dataset.kind;
  chips.dataset.said = said;
  show(chips, counts.map(([k, t]) => h("button", {type: "button", "data-kind": k, "aria-pressed": String(k === only), onclick: () => { only = k; summary(); pages.restart(); }}, t)));
  if (focused !== false) chips.querySelector(`[data-kind="${focused}"]`)?.focus();
}

const draw = keyed(body, (id) => {
  const link = h("a", {}), kind = h("span", {class: "kind"}), state = h("td", {class: "state"}), tasks = h("td", {class: "number", "data-name": "tasks"});
  const lag = h("td", {class: "number lag", "data-name": "lag"}), age = h("span", {class: "age"}), line = trend(), wrong = h("td", {class: "wrong"});
  const element = h("tr", {}, h("td", {class: "name"}, link, h("br"), kind), state, tasks, lag, h("td", {class: "fresh"}, h("div", {class: "age-row"}, age, line.element)), wrong);
  let said = "";
  return {
    element, age, line,
    set() {
      const c = all.get(id);
      link.href = at("console", "connectors", c.name);
      text(link, c.name);
      text(kind, c.class);
      if (state.dataset.state !== c.state + c.health) { state.dataset.state = c.state + c.health; show(state, condition(c)); }
      text(tasks, c.tasks ? `${c.running}/${c.tasks}` : "–");
      text(lag, number(c.lag));
      const distracts = c.trouble_harmless && c.notices + c.dead_letters > 0;
      const trouble = c.health === "stalled" ? c.health_reason : !distracts && c.trouble;
      const now = JSON.stringify([trouble, c.health, c.notices, c.dead_letters, c.dead_letter_reason]);
      if (now !== said) {
        said = now;
        show(wrong, trouble && h("div", {class: c.trouble_harmless && c.health === "ok" ? "clamp muted" : "clamp"}, trouble),
          c.notices > 0 && h("div", {}, h("a", {href: link.href}, c.notices === 1 ? "1 notice" : `${c.notices} notices`)), c.dead_letters > 0 && h("div", {class: "clamp"},
          h("a", {href: "/console/dead-letters?connector=" + encodeURIComponent(c.mirror_sink ?? c.name)}, number(c.dead_letters) + (c.dead_letters === 1 ? " dead letter" : " dead letters")),
          c.dead_letter_reason && !c.trouble?.includes(c.dead_letter_reason) && ": " + c.dead_letter_reason));
      }
    },
  };
}, (id) => id);

// tick advances the ages between two updates, and extends the lines as the node does.
function tick() {
  const now = Date.now() - board.ahead;
  for (const [id, row] of rows) {
    const c = all.get(id);
    if (!c.newest_ms && row.age.firstChild) continue;
    const old = c.newest_ms ? since(c.newest_ms) : null;
    text(row.age, old === null ? "–" : duration(old < 10000 ? old : old - (old % 1000)));
    row.element.classList.toggle("late", c.lag > 0 && old > 60000 && severity(c) > 0);
    const points = trails.get(id) ?? [];
    trails.set(id, points);
    const from = Math.max(c.newest_ms, now - 600000); // nothing has arrived since then, even if nobody was watching
    if (old > 5000 && (points.length === 0 || points[0][0] > from + 5000)) points.unshift([from, from - c.newest_ms]);
    const every = now - (points[0]?.[0] ?? now) < 60000 ? 900 : 5000;
    if (old !== null && (points.length === 0 || now - points[points.length - 1][0] >= every)) points.push([now, old]);
    while (points.length > 1 && now - points[1][0] > 600000) points.shift();
    row.line.set(points);
  }
}
setInterval(() => { if (!document.hidden) tick(); }, 1000);
