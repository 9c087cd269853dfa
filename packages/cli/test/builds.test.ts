import type { RequestListener } from "node:http";

import { expect, test } from "@jest/globals";

import { answeredCall } from "./answered-call.js";

const Tags = { build: "0.2.0", revision: "5b0d2c81", region: "global" };
const RESPONSES: Record<string, unknown> = {
  "/v1/agent/members": { Members: [{ Name: "a.global", Tags }], MixedBuilds: "Region global runs 2 different builds" },
  "/v1/nodes": [{ ID: "11111111-2222-3333-4444-555555555555", Status: "ready", Build: "0.2.0+5b0d2c81" }],
};
const agent: RequestListener = ({ url = "" }, response) => {
  response.setHeader("Content-Type", "application/json");
  response.end(JSON.stringify(RESPONSES[url.replace(/\?.*/, "")] ?? ""));
};

test.each([
  ["server members", { 6: "0.2.0+5b0d2c81", 8: "global" }],
  ["node status", { 7: "ready", 8: "0.2.0+5b0d2c81" }],
])("%s shows the build, moves no column, and notes a mixed region on standard error", async (command, columns) => {
  const { out, err } = await answeredCall(agent, command.split(" "), 160);
  const rows = out.trim().split("\n").slice(1);
  expect(rows.map((row) => ({ ...row.split(/ +/) }))).toMatchObject([columns]);
  expect(err).toContain("Note: Region global runs 2 different builds");
});

test("in a narrow terminal, the build wraps before its commit", async () => {
  const { out } = await answeredCall(agent, ["node", "status"], 80);
  expect(out).toMatch(/Eligibility[^]* 0\.2\.0\+\n +5b0d2c81$/m);
});
