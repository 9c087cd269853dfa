import { expect, test } from "@jest/globals";

import { warnOfAbsentAgents } from "../src/handlers/compose/absent-agents.js";

async function warningsFor(nodes: Promise<object[]>): Promise<string[]> {
  const notes: string[] = [];
  await warnOfAbsentAgents({ api: { request: () => nodes }, note: (text: string) => notes.push(text) });
  return notes;
}

test("a release names the machines that it could not change", async () => {
  const nodes = [
    { Name: "well", Status: "ready" },
    { Name: "silent", Status: "ready", SilentSince: 1 },
    { Name: "away", Status: "disconnected" },
    { Name: "gone", Status: "down" },
  ];
  expect(await warningsFor(Promise.resolve(nodes))).toEqual([expect.stringContaining("responds on silent, away. ")]);
  expect(await warningsFor(Promise.resolve(nodes.slice(0, 1)))).toEqual([]);
  expect(await warningsFor(Promise.reject(new Error("no leader")))).toEqual([]);
});
