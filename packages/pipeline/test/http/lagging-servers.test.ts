import { afterEach, expect, test } from "@jest/globals";

import { until } from "../../../../test/support/until.js";
import { ManualClock } from "../../../shared/test/manual-clock.js";
import { httpErrors } from "../../src/errors.js";
import { openAccess } from "../../src/messages/access.js";
import { textResponse } from "../../src/messages/response.js";
import { run, type Running } from "./fixture.js";

let server: Running;
afterEach(() => server.stop());

test("a server that has never caught up forwards a stale read, or catches up first, and fails without a leader", async () => {
  server = await run({
    hasCaughtUp: () => false,
    callLeader: () => Promise.resolve(textResponse(200, "the leader's")),
  });
  server.raft.follow();
  expect((await server.get("/v1/jobs?stale")).text).toBe("the leader's");
  expect([(await server.get("/v1/operator/snapshot?stale")).status, server.raft.readIndexes]).toEqual([200, 1]);
  server.raft.follow(0);
  for (const path of ["/v1/jobs?stale", "/v1/operator/snapshot?stale"])
    expect(await server.get(path)).toMatchObject({ status: 500, headers: { "x-steppe-no-state": "global" } });
});

test("it does not call a token invalid either", async () => {
  const access = { ...openAccess, authenticate: () => Promise.reject(httpErrors.permissionDenied()) };
  let hasCaughtUp = false;
  server = await run({ hasCaughtUp: () => hasCaughtUp, access });
  const status = async () => (await server.get("/v1/client/stats", { "X-Nomad-Token": "t" })).status;
  expect(await status()).toBe(500);
  hasCaughtUp = true;
  expect(await status()).toBe(403);
});

test("a default blocking query ends at a leader that is cut off, and a stale one goes on", async () => {
  const clock = new ManualClock();
  server = await run({ clock });
  const path = `/v1/jobs?index=${server.cluster.register("a")}`;
  const [current, stale] = [server.get(path), server.get(`${path}&stale`)];
  await until(() => server.pipeline.waiting === 2);
  server.raft.follow(0);
  clock.advance(6000);
  expect(await current).toMatchObject({ status: 500, headers: { "x-steppe-no-leader": "global" } });
  server.cluster.register("b");
  expect((await stale).json()).toHaveLength(2);
});

test("a server whose state differs from the majority's forwards reads while it has a leader", async () => {
  server = await run({ hasDiverged: () => true, callLeader: () => Promise.resolve(textResponse(200, "the leader's")) });
  server.raft.follow();
  expect((await server.get("/v1/jobs?stale")).text).toBe("the leader's");
  expect((await server.get("/v1/jobs?consistent")).text).toBe("the leader's");
  server.raft.follow(0);
  expect(await server.get("/v1/jobs?stale")).toMatchObject({ status: 200, text: "[]" });
});
