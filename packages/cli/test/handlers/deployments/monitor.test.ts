import type { RequestListener } from "node:http";

import { expect, test } from "@jest/globals";

import { answeredCall } from "../../answered-call.js";

const ID = "11111111-2222-3333-4444-555555555555";
const CANARY = { DesiredTotal: 2, PlacedAllocs: 1, HealthyAllocs: 1, UnhealthyAllocs: 0, DesiredCanaries: 1 };

/** How the deployment goes on: every question is answered with the next state, and then with the last one. */
let states: object[] = [];
const agent: RequestListener = (request, response) => {
  const { pathname, searchParams } = new URL(request.url ?? "", "http://localhost");
  response.setHeader("x-nomad-index", "1");
  // A follower that has not heard of the deployment yet.
  if (searchParams.has("stale")) response.writeHead(404).end("deployment not found");
  else response.setHeader("content-type", "application/json").end(JSON.stringify(responseTo(pathname)));
};

function responseTo(path: string): unknown {
  if (path.includes("/allocations")) return [];
  return states.length > 1 ? states.shift() : states[0];
}

const state = (Status: string, group: object): object => ({
  ...{ ID, Namespace: "default", JobID: "web", JobVersion: 1, Status, StatusDescription: "" },
  TaskGroups: { web: { RequireProgressBy: "0001-01-01T00:00:00Z", Promoted: false, ...CANARY, ...group } },
});

test("a deployment that promotes itself is followed to its end", async () => {
  const group = { AutoPromote: true };
  const canary = state("running", group);
  states = [canary, canary, state("running", { ...group, Promoted: true }), state("successful", { Promoted: true })];
  const { code, out, err } = await answeredCall(agent, ["deployment", "status", "-monitor", ID]);
  expect([code, err]).toEqual([0, ""]);
  expect(out).not.toContain("deployment promote");
  expect(out).toContain('finished with status "successful"');
});

test("one that somebody has to promote is left when its canaries are healthy", async () => {
  const canary = state("running", { AutoPromote: false });
  states = [canary, canary];
  const { code, out } = await answeredCall(agent, ["deployment", "status", "-monitor", ID]);
  expect(code).toBe(0);
  expect(out).toContain("steppe deployment promote 11111111");
});

test("the command that promotes a deployment of another namespace names it", async () => {
  states = [{ ...state("running", { AutoPromote: false }), Namespace: "team" }];
  const { out } = await answeredCall(agent, ["deployment", "status", "-monitor", ID]);
  expect(out).toContain("steppe deployment promote -namespace=team 11111111");
});
