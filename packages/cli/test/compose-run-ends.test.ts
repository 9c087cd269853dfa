// How a run of `compose up` or `rollback` ends early. The decisions are real, and the servers are a stand-in.
import { describe, expect, test } from "@jest/globals";
import { StatusError } from "@steppe/shared";

import { clusterWith, wantedOf, web } from "../../compose/test/release/projects.js";
import { errors } from "../src/errors.js";
import { Flags } from "../src/flags.js";
import { runRelease } from "../src/handlers/compose/run.js";
import { Steps } from "../src/handlers/compose/steps.js";

const OUTAGE = errors.outcomeUnknown({ reason: "no leader" }, new Error("no leader"));
const NOT_RELEASED = /\nNot released: web\. .* run the same command again$/;

/** The project's variable with its lock, and a job that runs release 1. */
class Servers {
  readonly observed = clusterWith([[web()]]);
  variable = { Items: { key: "key" }, Lock: undefined, ModifyIndex: 1 };
  /** The requests that change a job. */
  readonly changes: string[] = [];
  registrationError: Error | undefined;

  request(name: string, { query = {}, body }) {
    if (name === "putVariable") return this.#putVariable(query, body);
    if (name === "getVariable") return this.variable;
    if (name === "planJob") return { Warnings: "", FailedTGAllocs: null, Annotations: null };
    if (name.startsWith("list")) return [];
    if (this.registrationError) throw this.registrationError;
    this.changes.push(name);
    return { Warnings: "", JobModifyIndex: 101 };
  }

  #putVariable(query, { Items = this.variable.Items, Lock }) {
    const { Lock: holder, ModifyIndex } = this.variable;
    const needsLock = "lock-renew" in query || "lock-release" in query;
    const isLocked = holder ? holder.ID !== Lock.ID : needsLock;
    if (isLocked || (query.cas ?? ModifyIndex) !== ModifyIndex) throw new StatusError(409, "conflict");
    if ("lock-renew" in query) return this.variable;
    const next = "lock-acquire" in query ? Lock : holder;
    this.variable = { Items, Lock: "lock-release" in query ? undefined : next, ModifyIndex: ModifyIndex + 1 };
    return this.variable;
  }
}

/** Resolves with the exit code, and with all output including that of an error. */
async function command(servers: Servers, work: (invocation, run) => Promise<number>) {
  const lines: string[] = [];
  const print = (text: string) => lines.push(text);
  const request = (name: string, parts) => Promise.resolve().then(() => servers.request(name, parts));
  const api = { request, find: request };
  const invocation = { command: { waits: true }, flags: new Flags(), api, note: print, out: { line: print } };
  const code = await runRelease(invocation, "shop", (run) => work(invocation, run)).catch((error: Error) => {
    print(error.message);
    return 1;
  });
  return { code, output: lines.join("\n") };
}

/** Releases version 2. `beforeLook` gets the number of the look, from 1. */
function release(servers: Servers, beforeLook = (_count: number): unknown => undefined, options = {}) {
  let [looks, state] = [0, servers.observed.state];
  return command(servers, (invocation, run) =>
    new Steps(invocation, run, {
      look: async () => {
        await beforeLook(++looks);
        return { wanted: wantedOf([web("web", 2)], options), observed: { ...servers.observed, state } };
      },
      prepare: (step) => run.lock.save((state = step.state)),
    }).takeAll(),
  );
}

const failAt = (number: number, error: Error) => (count: number) => count === number && Promise.reject(error);

test("a run that the servers deny a step says last what is not released", async () => {
  const servers = Object.assign(new Servers(), { registrationError: new StatusError(403, "Permission denied") });
  const { code, output } = await release(servers);
  expect([code, output]).toEqual([1, expect.stringMatching(NOT_RELEASED)]);
  expect(output).toContain("Permission denied");
});

test.each([
  ["before its first step", 1, /no leader\nNothing was released: run the same command again$/],
  ["between its steps", 2, NOT_RELEASED],
])("a run that loses the servers %s does not say that the work goes on", async (_name, look, lastLine) => {
  const { code, output } = await release(new Servers(), failAt(look, OUTAGE));
  expect([code, output]).toEqual([2, expect.stringMatching(lastLine)]);
  expect(output).not.toContain("goes on");
});

test("a run that ends with a verdict says last what is not released", async () => {
  const servers = new Servers();
  const [job] = servers.observed.jobs.get("shop").versions;
  const { code, output } = await release(servers, () => servers.changes.length > 0 && (job.JobModifyIndex = 102));
  expect([code, output]).toEqual([1, expect.stringMatching(/somebody else\n==> .*: Not released: web\. [^\n]*$/)]);
});

test("a run whose job is older than its registration says that the state was restored", async () => {
  const { code, output } = await release(new Servers());
  expect([code, output]).toEqual([1, expect.stringMatching(/state was restored.*\n.* run the same command again$/)]);
});

describe("a run whose lock has expired while it was suspended", () => {
  const LOOK_AFTER_REGISTRATION = 3;

  /** Suspends a run before one of its looks, for as long as `meanwhile` takes. */
  function suspendedRun(servers: Servers, look: number, meanwhile: () => unknown, options = {}) {
    const suspend = async () => {
      servers.variable.Lock = undefined;
      await meanwhile();
      servers.changes.length = 0;
    };
    return release(servers, (count) => count === look && suspend(), options);
  }

  test.each([
    ["before its first step", 1, {}],
    ["after its registration", LOOK_AFTER_REGISTRATION, {}],
    ["in a rollback", 2, { rollbackTo: 0 }],
  ])("%s stops if another run has changed the project", async (_name, look, options) => {
    const servers = new Servers();
    const { code, output } = await suspendedRun(servers, look, () => release(servers), options);
    expect([code, servers.changes, servers.variable.Lock]).toEqual([1, [], undefined]);
    expect(output).toMatch(/another run of "shop", which has changed the project.*compose releases -p shop/);
    expect(output).not.toMatch(/again|somebody else/);
  });

  test("stops if another run holds the lock", async () => {
    const servers = new Servers();
    const { code, output } = await suspendedRun(servers, 2, () => (servers.variable.Lock = { ID: "other" }));
    expect([code, servers.changes, servers.variable.Lock]).toEqual([1, [], { ID: "other" }]);
    expect(output).toContain("which is still at work");
    expect(output).not.toContain("again");
  });

  test("goes on if the other run has changed nothing", async () => {
    const servers = new Servers();
    await suspendedRun(servers, 2, () => command(servers, () => Promise.resolve(1)));
    expect(servers.changes).toEqual(["registerJob"]);
    expect(servers.variable.Items.key).toBe("key");
  });
});
