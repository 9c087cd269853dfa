import { readdirSync, readFileSync } from "node:fs";
import { fileURLToPath } from "node:url";

import { expect, test } from "@jest/globals";
import { formatHcl, parseJobFile } from "@steppe/hcl";
import { canonicalizeJob, decodeJob, validateJob } from "@steppe/structs";

const DIRECTORY = fileURLToPath(new URL("../../../cluster/jobs/", import.meta.url));
const read = (file: string): string => readFileSync(DIRECTORY + file, "utf8");
const names = (ending: string): string[] =>
  readdirSync(DIRECTORY)
    .filter((file) => file.endsWith(ending))
    .map((file) => file.slice(0, -ending.length));

/** What a server makes of it. */
const registered = (job: unknown) => canonicalizeJob(decodeJob(job), { nowNs: 1, region: "global" });

test("each sample is there as JSON and as a job file", () => {
  expect(names(".nomad.hcl")).toEqual(names(".json"));
});

test.each(names(".nomad.hcl"))("%s: both are the same job, and the file is formatted", (name) => {
  const filename = `${name}.nomad.hcl`;
  const text = read(filename);
  expect(formatHcl(text, filename)).toBe(text);
  const { Job } = JSON.parse(read(`${name}.json`)) as { Job: unknown };
  const job = registered(parseJobFile(text, { filename, canonicalize: true, nowMs: () => 0 }));
  expect(job).toEqual(registered(Job));
  expect(validateJob(job).errors).toEqual([]);
});
