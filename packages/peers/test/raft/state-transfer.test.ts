import { join } from "node:path";
import { Readable } from "node:stream";

import { expect, test } from "@jest/globals";
import { systemClock } from "@steppe/shared";
import { openLogStore, openRowStore } from "@steppe/storage";
import { emptyConfState, EntryType } from "raft-ts";

import { withDirectory } from "../../../storage/test/temporary-directory.js";
import { raftIdOf } from "../../src/raft/raft-id.js";
import { replayCommitted } from "../../src/raft/startup.js";
import { fetchState, serveState } from "../../src/raft/state-transfer.js";
import { rpcErrors } from "../../src/rpc/errors.js";
import { silentLogger } from "../rpc/fixtures.js";
import { ToyStateMachine } from "./toy-cluster.js";

const servers = [1, 2].map((n) => ({
  id: `${String(n).repeat(8)}-0000-4000-8000-000000000000`,
  name: `server-${n}`,
  address: `127.0.0.1:${n}`,
}));
const voters = servers.map(({ id }) => raftIdOf(id));
const configuration = (index) => ({ index, confState: { ...emptyConfState, voters }, context: servers });

/** A server whose log has one entry of each given term. Entry N of term T sets the key kN to T. */
async function open(path, terms, { commit, configuredAt = 1 }) {
  const log = await openLogStore(join(path, "raft"));
  const rows = await openRowStore(join(path, "state"));
  const entry = (term, at) => ({
    index: at + 1,
    term,
    type: EntryType.normal,
    data: Buffer.from(`k${at + 1}=${term}`),
  });
  const hardState = { term: 7, vote: voters[1], commit };
  await log.append({ entries: terms.map(entry), hardState, configuration: configuration(configuredAt) });
  return { log, stateMachine: new ToyStateMachine(rows), close: () => Promise.all([log.close(), rows.close()]) };
}

/** The damaged server has compacted its first two entries, and has no state. */
function withPair({ own, source, applied = source.length }, check) {
  return withDirectory(async (path) => {
    const damaged = await open(join(path, "damaged"), own, { commit: 3 });
    const healthy = await open(join(path, "healthy"), source, { commit: applied, configuredAt: 2 });
    await damaged.log.compact(2);
    await replayCommitted(healthy.log, healthy.stateMachine);
    const fetch = ({ alter = (response) => response, timeoutMs = 10_000, ...flags } = {}) => {
      const serve = serveState({ ...healthy, isLeader: () => true, hasDiverged: () => false, ...flags });
      const call = async (_peer, { body }) => alter(serve(JSON.parse(body.toString())));
      return fetchState({ ...damaged, self: voters[0], call, clock: systemClock, logger: silentLogger, timeoutMs });
    };
    try {
      await check({ ...damaged, fetch, expected: healthy.stateMachine.values });
    } finally {
      await Promise.all([damaged.close(), healthy.close()]);
    }
  });
}

test.each([
  ["keeps entries after the state", [1, 1, 1, 2, 2, 2], [1, 1, 1, 2], { first: 3, last: 6 }],
  ["starts anew if the state is ahead of it", [1, 1, 1], [1, 1, 1, 2, 2], { first: 6, last: 5 }],
  ["starts anew if another leader has overwritten its end", [1, 1, 1, 2, 2], [1, 1, 1, 3], { first: 5, last: 4 }],
])("the term and the vote stay, and the log %s", (_, own, source, range) =>
  withPair({ own, source }, async ({ fetch, log, stateMachine, expected }) => {
    await fetch();
    expect(stateMachine.values).toEqual(expected);
    expect({ first: log.firstIndex(), last: log.lastIndex() }).toEqual(range);
    expect(log.initialState().hardState).toEqual({ term: 7, vote: voters[1], commit: source.length });
    expect([log.configuration.index, log.pendingRestore]).toEqual([2, undefined]);
  }),
);

test("a state behind the own commit index is completed from the log", () =>
  withPair({ own: [1, 1, 1], source: [1, 1, 1], applied: 2 }, async ({ fetch, log, stateMachine }) => {
    await fetch();
    await replayCommitted(log, stateMachine);
    expect([...stateMachine.values.keys()]).toEqual(["k1", "k2", "k3"]);
  }));

test.each([
  ["it has not caught up", 1, {}],
  ["it is not the leader", 3, { isLeader: () => false }],
  ["its state differs", 3, { hasDiverged: () => true }],
  ["its version cannot send its state", 3, { alter: () => ({ status: 404, headers: {}, body: "" }) }],
])("a server is no source if %s, and the error says so", (reason, applied, flags) =>
  withPair({ own: [1, 1, 1], source: [1, 1, 1], applied }, async ({ fetch, stateMachine }) => {
    await expect(fetch({ ...flags, timeoutMs: 0 })).rejects.toThrow(
      new RegExp(`127.0.0.1:2: ${reason}.*start the other servers`),
    );
    expect(stateMachine.appliedIndex).toBe(0);
  }),
);

test("a transfer that breaks off leaves the log as it was, and is retried", () =>
  withPair({ own: [1, 1, 1], source: [1, 1, 1, 2] }, async ({ fetch, log, stateMachine, expected }) => {
    const logs = [];
    const broken = new Readable({ read: () => void broken.destroy(rpcErrors.streamLost({ peer: 2 })) });
    const alter = (response) =>
      logs.push([log.firstIndex(), log.lastIndex(), log.pendingRestore]) === 1
        ? { ...response, body: broken }
        : response;
    await fetch({ alter });
    expect(logs[1]).toEqual([3, 3, undefined]);
    expect(stateMachine.values).toEqual(expected);
  }));
