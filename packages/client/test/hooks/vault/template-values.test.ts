import { expect, test } from "@jest/globals";
import { evaluate, parseTemplate, PURE_FUNCTIONS } from "@steppe/template";
import * as fc from "fast-check";

import {
  actionOf,
  EXPRESSIONS,
  readRecording,
  SECRET_JSON,
  VALUES,
} from "../../../../../test/support/peers/vault-values.js";
import { exactData, exactJson } from "../../../src/hooks/vault/exact-numbers.js";
import { secretValue } from "../../../src/hooks/vault/template-values.js";

const secret = secretValue({ exactData: exactData(`{"data":${SECRET_JSON}}`)! });
const recording = readRecording();
const functions = { ...PURE_FUNCTIONS, secret: () => secret };

function render(expression: string, key: string): string | null {
  try {
    const template = parseTemplate(`{{ with secret "a" }}${actionOf(expression, key)}{{ end }}`, {
      left: "",
      right: "",
    });
    return evaluate(template, { functions, missingKeyFails: false });
  } catch {
    return null;
  }
}

/** Nomad fails here, or prints an error text such as `%!d(json.Number=5432)`. */
const MORE_THAN_NOMAD: Record<string, Record<string, string>> = {
  "eq V 5432": { port: "true", zero: "false", negative: "false", long: "false" },
  'printf "%d" V': {
    port: "5432",
    zero: "0",
    negative: "-7",
    long: "1234567890123456789",
    list: "[1 %!d(string=b) %!d(json.Number=2.50)]",
    map: "map[%!d(string=a):10000000 %!d(string=b):%!d(string=c)]",
  },
  'printf "%.1f" V': {
    fraction: "1.5",
    exponent: "1000.0",
    huge: "123456789012345677877719597056.0",
    list: "[%!f(json.Number=1) %!f(string=b) 2.5]",
  },
  "V | toUpper": ofNumbers((digits) => digits.toUpperCase()),
  "V | base64Encode": ofNumbers(btoa),
  "V | parseInt": { port: "5432", zero: "0", negative: "-7", long: "1234567890123456789" },
  "V | add 1": {
    port: "5433",
    zero: "1",
    negative: "-6",
    fraction: "2.5",
    exponent: "1001",
    long: "1234567890123456790",
    huge: "1.2345678901234568e+29",
  },
};

function ofNumbers(convert: (digits: string) => string): Record<string, string> {
  const numbers = Object.entries(VALUES).filter(([, json]) => /^[-\d]/.test(json));
  return Object.fromEntries(numbers.map(([key, digits]) => [key, convert(digits)]));
}

test.each(EXPRESSIONS)("%s renders Vault's values as on Nomad, wherever that gives a value", (expression) => {
  const [onNomad, more = {}] = [recording[expression]!, MORE_THAN_NOMAD[expression]];
  const rendered = Object.keys(VALUES).map((key) => [key, render(expression, key)]);
  expect(Object.fromEntries(rendered)).toEqual({ ...onNomad, ...more });
  expect(Object.keys(more).filter((key) => onNomad[key]?.includes("%!") === false)).toEqual([]);
});

test("a number from Vault can be a time in seconds", () => {
  expect(render('sprig_dateInZone "2006-01-02 15:04:05" V "UTC"', "port")).toBe("1970-01-01 01:30:32");
});

test("any JSON keeps its strings and the digits of its numbers", async () => {
  const digits = fc.stringMatching(/^-?[1-9]\d{0,30}(\.\d{1,20})?(e[+-]?\d{1,3})?$/);
  await fc.assert(
    fc.property(fc.json(), digits, (json, number) => {
      const data = `{"any":${json},"quoted":${JSON.stringify(`\\"${number}`)},"number":${number},"marked":1.0}`;
      expect(exactJson(exactData(`{"data":${data}}`))).toBe(data);
    }),
  );
});
