import { afterAll, beforeAll, expect, test } from "@jest/globals";
import { createCluster } from "@steppe/testing";

import { runningJob } from "./destructive/objects.js";
import { Caller, type Stage } from "./flags/caller.js";

/** Red text, a window title, and the one-character form of an escape code. */
const CODES = "\u001B[31m\u001B]0;title\u0007\u009B2J\r";
const steppe = new Caller();
let stage: Stage;
let allocation: string;

beforeAll(async () => {
  stage = { steppe, cluster: await createCluster({ servers: 1, nodes: 1 }) };
  const job = { Name: `name${CODES}`, Meta: { note: CODES } };
  ({ allocation } = await runningJob(stage, { id: `web${CODES}`, job, group: { Name: `g${CODES}` } }));
});
afterAll(() => stage?.cluster.stop());

test.each([
  "job status -namespace=*",
  "job status web",
  "job inspect web",
  "job why web",
  "job stop web",
  "alloc status ALLOC",
  "node status -verbose node-1",
  "eval list",
])("%s shows control characters as text", async (line) => {
  const { out, err } = await steppe.run(`${line.replace("ALLOC", allocation)} -address=${stage.cluster.address}`);
  expect(out + err).toContain("\\u001b[31m");
  expect(out + err).not.toMatch(/[^\P{Cc}\n]/u);
});

test("with colours, only Steppe's own escape codes are written", async () => {
  const out = await steppe.ok(`job status -force-color -address=${stage.cluster.address} web`);
  expect(
    new Set(
      out
        .split("\u001B")
        .slice(1)
        .map((rest) => rest.slice(0, 3)),
    ),
  ).toEqual(new Set(["[1m", "[0m"]));
});

test("a program that reads the output gets the name unchanged", async () => {
  const address = `-address=${stage.cluster.address}`;
  expect((await steppe.json(`job inspect ${address} web`)).Job.Name).toBe(`name${CODES}`);
  expect(await steppe.ok(`job inspect ${address} -t '{{.Name}}.' web`)).toBe(`name${CODES}.`);
});
