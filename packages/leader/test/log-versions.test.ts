import { expect, test } from "@jest/globals";
import { rememberedLogVersions } from "@steppe/peers";
import { LogVersions } from "../src/log-versions.js";
import { ManualClock } from "../../shared/test/manual-clock.js";
import { TestLeader } from "./fixtures.js";

test("a server's version is remembered while it is not heard, falls only to the lowest of all, and goes with the server", async () => {
  const clock = new ManualClock();
  const leader = new TestLeader(clock);
  let ids = ["a", "b", "c"];
  let heard: Record<string, number> = { a: 3, b: 3, c: 3 };
  const raft = { configuration: () => ids.map((id) => ({ id, name: id, address: "", voter: true })) };
  const loop = new LogVersions(leader, raft, { logVersionOf: (id) => heard[id] });
  loop.start();
  await clock.pass(0);
  const { index } = leader.state;
  heard = { a: 3 };
  await clock.pass(5000);
  expect([rememberedLogVersions(leader.state), leader.state.index]).toEqual([{ a: 3, b: 3, c: 3 }, index]);
  heard = { a: 5, b: 5 };
  await clock.pass(1000);
  [ids, heard] = [["a", "b", "c", "d"], { a: 4, b: 2 }];
  await clock.pass(1000);
  expect(rememberedLogVersions(leader.state)).toEqual({ a: 4, b: 3, c: 3, d: 3 });
  ids = ["a"];
  await clock.pass(1000);
  expect(rememberedLogVersions(leader.state)).toEqual({ a: 4 });
  loop.stop();
});
