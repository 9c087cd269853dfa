import { expect, test } from "@jest/globals";

import { templateProblems } from "../src/index.js";

const problemsOf = (EmbeddedTmpl: string) =>
  templateProblems({
    TaskGroups: [{ Name: "g", Tasks: [{ Name: "t", Templates: [{ EmbeddedTmpl, LeftDelim: "", RightDelim: "" }] }] }],
  });

test.each([
  '{{ range nomadService "web|pasing" }}{{ end }}',
  '{{ len (nomadService 2 "key" "web|pasing") }}',
  '{{ printf "%s|pasing" "web" | nomadService }}',
])("the mistyped filter of %s is refused with the job", (source) => {
  expect(problemsOf(source)).toEqual([
    'Task group g, task t, template 1: line 1: nomadService: expected "passing" or "any" after "|", got "pasing"',
  ]);
});

test.each([
  '{{ nomadService "web|passing" }}{{ nomadService "web|any" }}',
  '{{ nomadService 2 "a|b" "web" }}',
  '{{ nomadService (printf "web|%s" (env "FILTER")) }}',
  '{{ service "web|warning" }}{{/* nomadService "web|pasing" */}}',
])("%s is accepted", (source) => {
  expect(problemsOf(source)).toEqual([]);
});
