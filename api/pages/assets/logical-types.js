// @ts-check
// Kafka Connect sends decimals as Base64, and dates as numbers. The schema of an event says which fields those are.
import {bytesOf, hexDigits} from "./payload.js";

function decimal(/** @type {string} */ base64, /** @type {number} */ scale) {
  const bytes = bytesOf(base64);
  const unscaled = BigInt.asIntN(8 * bytes.length, BigInt("0x" + hexDigits(bytes)));
  if (scale === 0) return String(unscaled);
  if (scale < 0 || scale > 1000) return `${unscaled}e${-scale}`;

  const digits = String(unscaled < 0n ? -unscaled : unscaled).padStart(scale + 1, "0");
  return `${unscaled < 0n ? "-" : ""}${digits.slice(0, -scale)}.${digits.slice(-scale)}`;
}

/** encodedDecimal returns the JSON in which Connect sends a number with these decimal places, or null if the text is no such number. */
export function encodedDecimal(/** @type {string} */ text) {
  if (!/^-?\d+\.\d+$/.test(text)) return null;

  const bytes = [];
  for (let rest = BigInt(text.replace(".", "")); ; rest >>= 8n) {
    bytes.unshift(Number(rest & 255n));
    if (rest >= -128n && rest < 128n) return `"${btoa(String.fromCharCode(...bytes))}"`;
  }
}

// timestamp formats a time since 1970 whose unit has so many decimal places of a second.
function timestamp(/** @type {string} */ text, /** @type {number} */ places) {
  const perSecond = 10n ** BigInt(places);
  const fraction = (BigInt(text) % perSecond + perSecond) % perSecond;
  const seconds = Number((BigInt(text) - fraction) / perSecond);
  return new Date(seconds * 1000).toISOString().slice(0, -4).replace("T", " ") + String(fraction).padStart(places, "0");
}

function format(/** @type {{name?: string, scale?: string}} */ type, /** @type {string} */ text, /** @type {boolean} */ isString) {
  switch (type.name?.replace(/^(org\.apache\.kafka\.connect\.data|io\.debezium\.time)\./, "")) {
    case "Decimal": case "decimal": return isString ? decimal(text, Number(type.scale ?? 0)) : text;
    case "Date": case "date": return new Date(Number(text) * 86400000).toISOString().split("T")[0];
    case "Timestamp": case "timestamp-millis": return timestamp(text, 3);
    case "MicroTimestamp": case "timestamp-micros": return timestamp(text, 6);
    case "NanoTimestamp": return timestamp(text, 9);
    default: return text;
  }
}

function connectTypes(schema) {
  const row = schema.fields.find((field) => field.field === "after" && field.fields) ?? schema;
  return row.fields.map((field) => [field.field, {name: field.name, scale: field.parameters?.scale}]);
}

function avroTypes(schema) {
  const typeOf = (field) => [field.type].flat().find((branch) => branch !== "null") ?? {};
  const row = schema.fields.filter((field) => /^(before|after)$/.test(field.name)).map(typeOf).find((type) => type.fields) ?? schema;
  return row.fields.map((field) => {
    const type = typeOf(field);
    return [field.name, {name: type.logicalType ?? type["connect.name"], scale: type.scale ?? type["connect.parameters"]?.scale}];
  });
}

function typesOf(/** @type {string|null} */ valueSchema) {
  try {
    const schema = JSON.parse(valueSchema);
    return new Map(schema.schemaType === "AVRO" ? avroTypes(JSON.parse(schema.schema)) : connectTypes(schema));
  } catch {
    return new Map(); // There is no schema, or it is in another language.
  }
}

/** logicalTypes returns a function that makes a text of a field's value. A value that does not fit its type stays as it was sent. */
export function logicalTypes(/** @type {string|null} */ valueSchema) {
  const types = typesOf(valueSchema);
  return (/** @type {string} */ field, value) => {
    const isString = typeof value === "string";
    const text = isString ? value : JSON.stringify(value);
    try {
      return format(types.get(field) ?? {}, text, isString);
    } catch {
      return text;
    }
  };
}
