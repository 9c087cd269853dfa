import { expect, test } from "@jest/globals";

import { ManualClock } from "../../../shared/test/manual-clock.js";
import { TestStore } from "../../../state/test/fixtures.js";
import { raftIdOf } from "../../src/raft/raft-id.js";
import { StateComparison } from "../../src/raft/state-comparison.js";

const INTERVAL_MS = 60_000;

/** Three servers that apply every proposal at once, unless they are `lagging`. The first one leads. */
function cluster() {
  const clock = new ManualClock();
  const members = ["a", "b", "c"].map((name) => ({ id: `${name.repeat(8)}-0000-4000-8000-000000000000`, name }));
  const call = async (peer, { body }) => {
    const { comparison, isOld, isUnreachable } = servers.find(({ id }) => raftIdOf(id) === peer);
    if (isUnreachable) throw new Error("not connected");
    return isOld ? { status: 404, headers: {}, body: "not found" } : comparison.respond(JSON.parse(body.toString()));
  };
  const servers = members.map(({ id, name }) => {
    const server = { id, state: new TestStore(), errors: [], transfers: 0, lagging: false, isOld: false };
    const raft = {
      isLeader: () => name === "a",
      configuration: () => members,
      propose: async (data) => {
        for (const { state, lagging } of servers)
          if (!lagging) state.apply([{ index: state.appliedIndex + 1, term: 1, data }]);
      },
      transferLeadership: async () => void server.transfers++,
    };
    const ignore = () => undefined;
    const logger = { debug: ignore, info: ignore, warn: ignore, error: (text) => server.errors.push(text) };
    const comparison = new StateComparison({
      id,
      state: server.state,
      raft,
      call,
      clock,
      logger,
      intervalMs: INTERVAL_MS,
    });
    comparison.start();
    return Object.assign(server, { comparison });
  });
  const write = (...values) =>
    servers.forEach(({ state }, at) => state.run("metaSet", { key: "k", value: values[at] }));
  const results = () => servers.map(({ comparison }) => comparison.result());
  return { servers, clock, write, results, round: () => clock.pass(INTERVAL_MS + 1000) };
}

const agreeing = (index) => ({ index, differingServers: [], diverged: false });

test("equal states agree, whatever the order of a row's keys", async () => {
  const { write, round, results } = cluster();
  write({ x: 1, y: 2 }, { y: 2, x: 1 }, { x: 1, y: 2 });
  await round();
  expect(results()).toEqual([agreeing(2), agreeing(2), agreeing(2)]);
});

test("an idle cluster takes every third round, and the next one after a write", async () => {
  const { write, round, results } = cluster();
  const indexes = [];
  for (let minute = 0; minute < 5; minute++) {
    if (minute === 4) write(1, 1, 1);
    await round();
    indexes.push(results()[0].index);
  }
  expect(indexes).toEqual([1, 1, 1, 2, 4]);
});

test("only the server that the majority differs from has diverged, until its state is right again", async () => {
  const { servers, write, round, results } = cluster();
  write(1, 1, 2);
  await round();
  await round();
  expect(results()).toEqual([
    { index: 3, differingServers: ["c"], diverged: false },
    { index: 3, differingServers: ["c"], diverged: false },
    { index: 3, differingServers: ["a", "b"], diverged: true },
  ]);
  expect(servers[0].errors).toEqual([expect.stringContaining("differs from that of c at entry 2, in meta")]);
  expect(servers[0].transfers).toBe(0);
  write(3, 3, 3);
  await round();
  expect(results()).toEqual([agreeing(5), agreeing(5), agreeing(5)]);
});

test("a server that is still busy with an earlier round takes part in the newest", async () => {
  const { servers, clock, write, results } = cluster();
  write(1, 1, 2);
  for (const applying of [servers.slice(0, 2), servers.slice(0, 2), [servers[2], servers[2]]]) {
    for (const { state } of applying) state.run("noop", {});
    await clock.pass(1000);
  }
  expect(results()[2]).toEqual({ index: 3, differingServers: ["a", "b"], diverged: true });
});

test("servers that connect only after a round compare its checksums then", async () => {
  const { servers, clock, write, round, results } = cluster();
  write(1, 1, 2);
  servers[1].isUnreachable = true;
  await round();
  expect(results()[2].differingServers).toEqual(["a"]);
  servers[1].isUnreachable = false;
  await clock.pass(5000);
  expect(results()[2]).toEqual({ index: 2, differingServers: ["a", "b"], diverged: true });
});

test("a leader that has diverged transfers leadership", async () => {
  const { servers, write, round } = cluster();
  write(2, 1, 1);
  await round();
  expect(servers.map(({ transfers }) => transfers > 0)).toEqual([true, false, false]);
});

test("writes during the computation, a lagging server and an older one cause no alarm", async () => {
  const { servers, clock, round, results } = cluster();
  servers[2].lagging = true;
  clock.advance(INTERVAL_MS);
  servers[0].state.run("metaSet", { key: "k", value: 1 });
  await clock.pass(1000);
  expect(results()).toEqual([agreeing(1), agreeing(1), agreeing(0)]);
  servers[1].comparison.stop();
  servers[1].isOld = true;
  await round();
  expect(results()).toEqual([agreeing(1), agreeing(1), agreeing(0)]);
});

test("a state that a snapshot has replaced is no longer reported, and agrees in the next round", async () => {
  const { servers, write, round, results } = cluster();
  write(1, 1, 2);
  await round();
  await servers[2].state.restore(servers[0].state.snapshotChunks());
  expect(results()[2].diverged).toBe(false);
  await round();
  expect(results()).toEqual([agreeing(3), agreeing(3), agreeing(3)]);
});
