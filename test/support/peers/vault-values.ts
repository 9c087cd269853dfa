// Values of every JSON type in a Vault secret, and the template functions that people apply to them.
import { readFileSync } from "node:fs";

/** As JSON text, which version 1 of the key/value store returns digit for digit. */
export const VALUES: Readonly<Record<string, string>> = {
  text: '"a<b"',
  digits: '"5432"',
  empty: '""',
  port: "5432",
  zero: "0",
  negative: "-7",
  fraction: "1.50",
  exponent: "1e3",
  long: "1234567890123456789",
  huge: "123456789012345678901234567890",
  yes: "true",
  no: "false",
  none: "null",
  list: '[1,"b",2.50]',
  map: '{"a":10000000,"b":"c"}',
};

export const SECRET_JSON = `{${Object.entries(VALUES)
  .map(([key, json]) => `"${key}":${json}`)
  .join()}}`;

/** `V` stands for the value. */
export const EXPRESSIONS = [
  "V",
  "print V V",
  "len V",
  "not V",
  'or V "d"',
  'eq V "5432"',
  "eq V 5432",
  'lt V "6"',
  "urlquery V",
  ...["%s", "%v", "%q", "%d", "%.1f", "%T", "%8s"].map((format) => `printf "${format}" V`),
  ...["toJSON", "toJSONPretty", "toYAML", "toUpper", "base64Encode", "parseInt", "add 1"].map((name) => `V | ${name}`),
  ...["quote", "toString", "int", "float64", "add 1", 'default "d"', "empty", "kindOf", "toJson"].map(
    (name) => `V | sprig_${name}`,
  ),
  'sprig_dict "k" V | toTOML',
  "V | toJSON | parseJSON",
  "V | print | parseInt",
  "V.Int64",
];

export const actionOf = (expression: string, key: string): string =>
  `{{ ${expression.replaceAll(/\bV\b/g, `.Data.${key}`)} }}`;

export const RECORDING = new URL("vault-values.json", import.meta.url);

/** What Nomad 1.11 renders, by expression and key. Null where the template fails. */
export const readRecording = (): Record<string, Record<string, string | null>> =>
  JSON.parse(readFileSync(RECORDING, "utf8"));
