import { afterEach, beforeEach, expect, test } from "@jest/globals";

import { World } from "./fixture.js";

const internalTaskID = "22222222-2222-4222-8222-222222222222";
const item = { internalTaskID, taskPayload: { url: "a", options: { fast: true } } };
let world: World;
let engines: [string, string];

beforeEach(async () => {
  world = new World();
  engines = [await world.addEngine(), await world.addEngine()];
});
afterEach(() => world.loops.stop());

const submit = async (engine: 0 | 1, ...workItem: object[]) =>
  (await world.post(`/engine/${engines[engine]}/work`, { workItem })).status;
const stored = () => world.server.state.count("workItems");

test("the same item again is accepted, and stored once", async () => {
  expect([await submit(0, item), await submit(0, item, item), stored()]).toEqual([201, 201, 1]);
});

test("an ID that another engine's item has is refused, with all items that came with it", async () => {
  await submit(0, item);
  const answer = await world.post(`/engine/${engines[1]}/work`, { workItem: [{}, item] });
  expect([answer.status, stored()]).toEqual([409, 1]);
  expect(answer.raw.toString()).toContain(`internalTaskID ${internalTaskID}`);
  expect(answer.raw.toString()).not.toContain(engines[0]);
});

test("different work under one ID is refused, in one submission or in two", async () => {
  const other = { internalTaskID, taskPayload: { url: "b" } };
  expect([await submit(0, item, other), stored()]).toEqual([409, 0]);
  expect([await submit(0, item), await submit(0, other), stored()]).toEqual([201, 409, 1]);
});

test("of two submissions at the same moment one is refused", async () => {
  expect(await Promise.all([submit(0, item), submit(1, item)])).toEqual([201, 409]);
});

test("the deletion of an engine takes its own work along, and no other engine's", async () => {
  await submit(0, {});
  await submit(1, item);
  await world.ask("DELETE", `/engine/${engines[0]}`);
  await world.clock.pass(10_000);
  expect([...world.server.state.scan("workItems")].map(({ ID }) => ID)).toEqual([internalTaskID]);
});
