import { expect, test } from "@jest/globals";
import { parseTemplate } from "@steppe/template";
import * as fc from "fast-check";

import { parseVariables } from "../src/hooks/templates/env-file.js";
import { render } from "../src/hooks/templates/render.js";

function rendered(body: string, v: string, quotesValues = true) {
  const queries = { read: () => ({ known: true, value: { Items: { v } } }) };
  const sources = { queries, used: new Set(), env: {}, settings: { denied: [] }, quotesValues };
  const parsed = parseTemplate(`{{ with nomadVar "a" }}${body}{{ end }}`, { left: "", right: "" });
  return render({ DestPath: "env", Envvars: true }, parsed, sources);
}

const variables = (body: string, value: string) => parseVariables(rendered(body, value).text);

test.each([
  "{{ .v }}",
  '"{{ .v }}"',
  "'{{ .v }}'",
  "{{ .v | toJSON }}",
  '{{ printf "%q" .v.Value }}',
  "{{ .v.Value | sprig_quote }}",
  "{{ $quoted := toJSON .v }}{{ $quoted }}",
  "{{ .v.Value | base64Encode | base64Decode }}",
])("any value arrives whole through A=%s, and comments stay comments", async (action) => {
  const values = fc.string({ unit: fc.constantFrom(..."an#'\"\\ \t\r\n=$é🔥") }).filter((text) => !text.endsWith("\n"));
  const body = `# it's {{ .v }}\nA=${action} # note\nURL=u:${action}@host`;
  await fc.assert(
    fc.property(values, (A) => void expect(variables(body, A)).toEqual({ A, URL: `u:${A}@host` })),
    { numRuns: 40 },
  );
});

test.each([
  ["{{ .v }}", "A=1 # one\nB='2'", { A: "1", B: "2" }],
  ["{{ range .Tuples }}{{ .K }}={{ .V }}\n{{ end }}", "s3#cret", { v: "s3#cret" }],
  ["A={{ .v }}B=2", "s3#cret\n", { A: "s3#cret", B: "2" }],
  ['A="{{ .v }}"', "key\n", { A: "key\n" }],
  ['A={{ .v }}{{ " # note\\n" }}B=2', "s3#cret", { A: "s3#cret", B: "2" }],
  ['A={{ printf "u:%s@host" .v }}', "s3#cret", { A: "u:s3#cret@host" }],
  ["A={{ printf \"'%s'\" .v }}", "s3#cret", { A: "s3#cret" }],
  ['A={{ .v.Value | sprig_trimSuffix "\\n" }}', "s3#cret\n", { A: "s3#cret" }],
  ['A="{{ .v.Value | replaceAll `"` `\\"` }}"', 'a"b', { A: 'a"b' }],
  ["A={{ .v.Value | parseJSON | toJSON }}", '["a"]', { A: '["a"]' }],
])("%j with the value %j", (body, value, expected) => expect(variables(body, value)).toEqual(expected));

test("a value that needs no quotes gets none, and NUL is refused", () => {
  expect(rendered("A={{ .v }}", "a b\\c").text).toBe("A=a b\\c");
  expect(() => variables("A={{ .v }}", "a\0")).toThrow("cannot be in a value");
});

test("an older job keeps its file, and learns which variables are shortened", () => {
  const expected = { text: 'A=s3#cret\nB="s3#cret"', unquoted: ["A"] };
  expect(rendered("A={{ .v }}\nB={{ toJSON .v }}", "s3#cret", false)).toMatchObject(expected);
});
