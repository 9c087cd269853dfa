import { expect, test } from "@jest/globals";

import { duration, job, jobJsonSchema } from "../src/index.js";

interface Node {
  type?: string[];
  properties?: Record<string, Node>;
  items?: Node;
  additionalProperties?: unknown;
  description?: string;
}

test("the schema for editors knows the job's fields, their types, and nothing else", () => {
  const { properties } = jobJsonSchema() as { properties: { Job: Node & { required: string[] } } };
  const { Job } = properties;
  expect(Job.required).toEqual(["ID", "TaskGroups"]);
  expect(Job.additionalProperties).toBe(false);
  expect(Job.properties?.["Priority"]?.type).toEqual(["integer", "null"]);
  const task = Job.properties?.["TaskGroups"]?.items?.properties?.["Tasks"]?.items;
  expect(task?.properties?.["Env"]?.additionalProperties).toEqual({ type: ["string", "null"] });
  expect(task?.properties?.["KillTimeout"]?.description).toBe("nanoseconds");
  expect(JSON.stringify(jobJsonSchema())).not.toContain("goType");
});

test("the schema has the fields that Nomad lacks", () => {
  const text = JSON.stringify(jobJsonSchema());
  for (const field of ["MaxRunning", "StartFirst", "PreStop", "Custom"]) expect(text).toContain(`"${field}":`);
});

test("a typed job", () => {
  expect(job({ ID: "web", TaskGroups: [{ Name: "g", ShutdownDelay: duration(90, "s") }] })).toEqual({
    ID: "web",
    Name: "web",
    TaskGroups: [{ Name: "g", ShutdownDelay: 90e9 }],
  });
});
