// The editor of the SQL page. It is a textarea with invisible letters over a coloured copy of its text, so that undo, selection and screen
// readers work as in any other field.
import {h, show} from "./ui.js";
import {complete, tokens} from "./sql-words.js";

const mostOffers = 8;
const mostColoured = 20000; // letters; colouring more would slow down typing

/**
 * editor returns the element of an editor, and its functions.
 * @param {() => void} run is called for Ctrl+Enter
 */
export function editor(run) {
  const area = h("textarea", {
    spellcheck: "false", autocapitalize: "none", autocomplete: "off", "aria-label": "Query", "aria-describedby": "fault keys",
    "aria-autocomplete": "list", "aria-controls": "offers", placeholder: "SELECT … FROM …",
  });
  const copy = h("pre", {"aria-hidden": "true"});
  const list = h("ul", {id: "offers", class: "offers", role: "listbox", "aria-label": "Completions", hidden: true});
  const element = h("div", {class: "editor"}, h("div", {class: "sheet", onscroll: place}, h("div", {}, copy, area)), list);
  /** @type {import("./sql-words.js").Completion|null} */
  let open = null;
  let chosen = 0, turn = 0;
  let isBrowsing = false; // Enter stays a line break unless the user has asked for the offers, or has moved among them.

  // paint colours the text, and underlines the token at wrong.
  function paint(wrong = -1) {
    const text = area.value, all = tokens(text.slice(0, mostColoured));
    const marked = wrong < 0 || wrong >= mostColoured ? null : all.findLast((t) => t.at <= wrong && t.kind !== "space");
    show(copy, all.map((t) => h("span", {class: "sql-" + t.kind + (t === marked ? " wrong" : "")}, t.text)),
      text.slice(mostColoured) + "\n");
    if (wrong < 0) area.removeAttribute("aria-invalid"); else area.setAttribute("aria-invalid", "true");
    return marked;
  }

  function close() {
    turn++;
    open = null;
    list.hidden = true;
    area.removeAttribute("aria-activedescendant");
  }

  async function offer(wanted) {
    close();
    if (area.value.length > mostColoured) return;
    const mine = turn, found = await complete(area.value, area.selectionEnd, wanted);
    if (mine !== turn || !found?.offers.length) return;
    open = found;
    isBrowsing = wanted;
    list.hidden = false;
    choose(0);
    place();
  }

  // choose marks an offer, and shows the page of offers that has it.
  function choose(i) {
    const {offers} = open;
    chosen = (i + offers.length) % offers.length;
    const first = chosen - (chosen % mostOffers);
    show(list, offers.slice(first, first + mostOffers).map((o, k) => h("li", {
      id: "offer-" + (first + k), role: "option", "aria-selected": String(first + k === chosen),
      "aria-setsize": offers.length, "aria-posinset": first + k + 1, onmousedown(e) { e.preventDefault(); accept(o); },
    }, h("span", {}, o.text), h("small", {}, o.detail))));
    area.setAttribute("aria-activedescendant", "offer-" + chosen);
  }

  // place moves the offers below the word that they complete.
  function place() {
    if (!open) return;
    let left = open.from, node = copy.firstChild;
    for (; node.nextSibling && left >= node.textContent.length; node = node.nextSibling) left -= node.textContent.length;
    const letter = new Range(), text = node.firstChild ?? node;
    letter.setStart(text, left);
    letter.setEnd(text, left + 1);
    const at = letter.getClientRects()[0] ?? copy.getBoundingClientRect(), frame = element.getBoundingClientRect();
    list.style.top = at.bottom - frame.top + 4 + "px";
    list.style.left = Math.max(0, Math.min(at.left - frame.left - 8, frame.width - list.offsetWidth)) + "px";
  }

  function accept(o) { write(o.text, open.from, open.to); }

  // write replaces a part of the text. Of the ways to do that, only execCommand can be undone.
  function write(text, from = area.selectionStart, to = area.selectionEnd) {
    area.focus();
    area.setSelectionRange(from, to);
    if (!document.execCommand("insertText", false, text)) area.setRangeText(text, from, to, "end");
    paint();
    close();
  }

  area.addEventListener("input", (e) => {
    paint();
    if (e.inputType === "insertText" || open && e.inputType === "deleteContentBackward") offer(false); else close();
  });
  area.addEventListener("blur", close);
  area.addEventListener("mousedown", close);
  area.addEventListener("keydown", (e) => {
    if (e.isComposing) return;
    if (e.key === "Enter" && (e.ctrlKey || e.metaKey)) { close(); run(); }
    else if (e.key === " " && e.ctrlKey) offer(true);
    else if (open && (e.key === "ArrowDown" || e.key === "ArrowUp")) {
      isBrowsing = true;
      choose(chosen + (e.key === "ArrowDown" ? 1 : -1));
    } else if (open && !e.shiftKey && (e.key === "Tab" || e.key === "Enter" && isBrowsing)) accept(open.offers[chosen]);
    else {
      if (/^(Escape|Arrow|Home|End|Page)/.test(e.key)) close();
      return;
    }
    e.preventDefault();
  });
  paint();

  return {
    element,
    text: () => area.value,
    focus: () => area.focus(),
    /** insert writes at the cursor. @param {string} text */
    insert: (text) => write(text),
    /** replace changes the whole text, and can be undone. @param {string} text */
    replace: (text) => write(text, 0, area.value.length),
    /** load sets the first text. @param {string} text */
    load(text) { area.value = text; paint(); },
    /** mark underlines and selects the token at a position; -1 removes the mark. @param {number} at */
    mark(at) {
      const t = paint(at);
      if (at < 0) return;
      area.focus();
      area.setSelectionRange(at, Math.max(at, t ? t.at + t.text.length : 0));
    },
  };
}
