// The bytes of a Kafka record, as text or as hexadecimal numbers.
import {h, number} from "./ui.js";
import {count} from "./kit.js";
import {parse, valueText} from "./value.js";

// header returns the value of a header, which is Base64, in readable form.
export const header = (base64) => read(bytesOf(base64)) ?? hex(bytesOf(base64));

// hexDigits returns two digits for each byte, without spaces.
export const hexDigits = (bytes) => Array.from(bytes, (b) => b.toString(16).padStart(2, "0")).join("");

export const bytesOf = (base64) => (base64 === null || base64 === undefined ? null : Uint8Array.from(atob(base64), (c) => c.charCodeAt(0)));

// payload shows bytes as text, or as hexadecimal numbers if they are not text or the user prefers that. If a message contains its schema,
// the payload is shown first.
export function payload(name, base64) {
  const bytes = bytesOf(base64);
  if (bytes === null) return h("p", {class: "muted"}, name + ": none");
  const text = read(bytes), inner = text && withoutSchema(text), pre = h("pre", {tabindex: "0", "aria-label": name});
  const ways = {Payload: inner, Text: text && pretty(text), Hex: hex(bytes)};
  const offered = Object.keys(ways).filter((w) => ways[w] !== null && ways[w] !== undefined);
  const draw = (way) => {
    pre.textContent = ways[way];
    for (const b of choice.children) b.setAttribute("aria-pressed", String(b.textContent === way));
  };
  const choice = h("span", {class: "row", role: "group", "aria-label": name + " as"}, offered.map((w) => h("button", {type: "button", class: "quiet", onclick: () => draw(w)}, w)));
  draw(offered[0]);
  return h("div", {}, h("div", {class: "row"}, h("h3", {}, name), h("span", {class: "muted small"}, count(bytes.length, "byte")), choice), pre);
}

// parseExactly parses JSON like the rows of a table, and throws if the text is not JSON.
export function parseExactly(text) {
  JSON.parse(text);
  return parse(text);
}

function withoutSchema(text) {
  try {
    const all = parseExactly(text);
    return all && typeof all === "object" && "schema" in all && "payload" in all ? pretty(valueText(all.payload)) : null;
  } catch {
    return null;
  }
}

// read decodes bytes as UTF-8. It returns null if they are not text.
export function read(bytes) {
  if (bytes === null) return "";
  try {
    const text = new TextDecoder("utf-8", {fatal: true}).decode(bytes);
    return /[\0-\x08\x0e-\x1f]/.test(text) ? null : text;
  } catch {
    return null;
  }
}

// pretty indents JSON, and changes nothing else in it.
export function pretty(text) {
  if (!/^\s*[{[]/.test(text) || text.length > 1000000) return text;
  try {
    JSON.parse(text);
  } catch {
    return text;
  }

  let depth = 0;
  const line = (change) => "\n" + "  ".repeat(Math.min(depth += change, 50));
  return text.replace(/"[^"\\]*(?:\\.[^"\\]*)*"|\{\s*}|\[\s*]|[[\]{},:\s]/g, (token) => {
    if (token === "{" || token === "[") return token + line(1);
    if (token === "}" || token === "]") return line(-1) + token;
    return token === "," ? token + line(0) : token === ":" ? ": " : token.trim();
  });
}

function hex(bytes) {
  const lines = [];
  for (let i = 0; i < Math.min(bytes.length, 4096); i += 16) {
    const row = [...bytes.subarray(i, i + 16)];
    lines.push(i.toString(16).padStart(6, "0") + "  " + row.map((b) => b.toString(16).padStart(2, "0")).join(" ").padEnd(47) + "  " +
      row.map((b) => (b >= 32 && b < 127 ? String.fromCharCode(b) : "·")).join(""));
  }
  return lines.join("\n") + (bytes.length > 4096 ? `\n… ${number(bytes.length - 4096)} more bytes` : "");
}
