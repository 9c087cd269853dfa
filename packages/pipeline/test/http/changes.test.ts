import { afterEach, beforeEach, describe, expect, test } from "@jest/globals";
import * as fc from "fast-check";

import { CHANGES_TYPE } from "@steppe/api";
import { type Answer, Cluster, run, type Running } from "./fixture.js";
import { until } from "../../../../test/support/until.js";

interface Row {
  readonly ID: string;
  readonly Namespace: string;
  readonly Priority: number;
}
interface Changes {
  readonly Written: readonly Row[];
  readonly Removed: readonly Pick<Row, "ID" | "Namespace">[];
}

const indexOf = (answer: Answer): number => Number(answer.headers["x-nomad-index"]);
const purge = (cluster: Cluster, jobID: string): number =>
  cluster.apply("jobDeregister", { namespace: "default", jobID, purge: true, evaluation: null } as never).index;

/** What a client does that keeps a list by what is new in it. */
class Follower {
  readonly rows = new Map<string, Row>();
  index = 0;
  wholeLists = 0;

  constructor(private readonly query: string) {}

  async ask(server: Running): Promise<void> {
    const answer = await server.get(`/v1/jobs?changes&index=${this.index}&wait=1ms&${this.query}`);
    expect(answer.status).toBe(200);
    this.index = indexOf(answer);
    const isWhole = answer.headers["content-type"] === "application/json";
    if (isWhole) {
      this.wholeLists++;
      this.rows.clear();
    }
    const { Written, Removed } = isWhole
      ? { Written: answer.json() as Row[], Removed: [] }
      : (answer.json() as Changes);
    for (const row of Written) this.rows.set(row.ID, row);
    // Some may have come and gone since the client was told last.
    for (const { ID } of Removed) this.rows.delete(ID);
  }
}

let server: Running;
beforeEach(async () => {
  server = await run();
  for (const id of ["web", "api", "db"]) server.cluster.register(id);
});
afterEach(() => server.stop());

describe("a list that tells what is new in it", () => {
  test("begins with everything, and goes on with what was written and removed", async () => {
    const { cluster } = server;
    const first = await server.get("/v1/jobs?changes");
    expect(first.text).toBe((await server.get("/v1/jobs")).text);
    expect([first.headers["content-type"], indexOf(first)]).toEqual(["application/json", cluster.index]);
    const waiting = server.get(`/v1/jobs?changes&index=${indexOf(first)}&wait=60s`);
    await until(() => server.pipeline.waiting === 1, "one waiting");
    cluster.register("api", { Priority: 70 });
    const written = await waiting;
    expect([written.headers["content-type"], indexOf(written)]).toEqual([CHANGES_TYPE, cluster.index]);
    expect(written.json()).toMatchObject({ Written: [{ ID: "api", Priority: 70 }], Removed: [] });
    cluster.register("new");
    purge(cluster, "db");
    const next = await server.get(`/v1/jobs?changes&index=${indexOf(written)}`);
    expect(next.json()).toMatchObject({ Written: [{ ID: "new" }], Removed: [{ Namespace: "default", ID: "db" }] });
  });

  test("nobody is woken by what is not in the list", async () => {
    const { cluster } = server;
    const index = cluster.index;
    const waiting = server.get(`/v1/jobs?changes&prefix=web&index=${index}&wait=60s`);
    await until(() => server.pipeline.waiting === 1, "one waiting");
    cluster.register("other");
    purge(cluster, "other");
    await new Promise((resolve) => setTimeout(resolve, 20));
    expect(server.pipeline.waiting).toBe(1);
    cluster.register("web", { Priority: 60 });
    expect(await waiting.then((answer) => answer.json())).toMatchObject({ Written: [{ ID: "web" }], Removed: [] });
  });

  test("a row that a filter lets through no more is removed", async () => {
    const { cluster } = server;
    const path = `/v1/jobs?changes&filter=${encodeURIComponent("Priority == 50")}`;
    const first = await server.get(path);
    cluster.register("web", { Priority: 70 });
    const answer = await server.get(`${path}&index=${indexOf(first)}`);
    expect(answer.json()).toEqual({ Written: [], Removed: [{ Namespace: "default", ID: "web" }] });
  });

  test("when the time is over, nothing is new, and the index goes on with the state", async () => {
    const { cluster } = server;
    const { index } = cluster;
    cluster.evaluate({ ID: "00000000-0000-4000-8000-000000000001", Namespace: "other" });
    const answer = await server.get(`/v1/jobs?changes&index=${index}&wait=10ms`);
    expect([answer.json(), indexOf(answer)]).toEqual([{ Written: [], Removed: [] }, index + 1]);
  });

  test("an index that is too old, or from another history, gets the whole list", async () => {
    const { cluster } = server;
    const { index } = cluster;
    const ids = Array.from({ length: 9000 }, (_, n) => `00000000-0000-4000-8000-${String(n).padStart(12, "0")}`);
    cluster.evaluate(...ids.map((ID) => ({ ID })));
    const old = await server.get(`/v1/evaluations?changes&index=${index}`);
    expect([old.headers["content-type"], indexOf(old)]).toEqual(["application/json", cluster.index]);
    expect(old.json()).toHaveLength(9000);
    const future = await server.get(`/v1/jobs?changes&index=${cluster.index + 50}&wait=10ms`);
    expect([future.headers["content-type"], indexOf(future)]).toEqual(["application/json", cluster.index]);
  });

  test("pages and lists without it are what they always were", async () => {
    const { index } = server.cluster;
    server.cluster.register("web", { Priority: 60 });
    for (const query of ["per_page=2", "next_token=default.a", "changes=false"]) {
      const answer = await server.get(
        `/v1/jobs?${query.startsWith("changes") ? "" : "changes&"}index=${index}&${query}`,
      );
      expect(answer.headers["content-type"]).toBe("application/json");
      expect(Array.isArray(answer.json())).toBe(true);
    }
    const job = await server.get(`/v1/job/web?changes&index=${index}`);
    expect(job.json()).toMatchObject({ ID: "web" });
  });

  test("whoever follows a list has after each answer what the server has, whichever server it asks", async () => {
    const id = fc.integer({ min: 0, max: 12 }).map((n) => `job-${n}`);
    const write = fc.record({ kind: fc.constant("write" as const), id, priority: fc.constantFrom(50, 60) });
    const remove = fc.record({ kind: fc.constant("remove" as const), id });
    const ask = fc.record({ kind: fc.constant("ask" as const), behind: fc.boolean() });
    const catchUp = fc.record({ kind: fc.constant("catch up" as const), entries: fc.integer({ min: 1, max: 6 }) });
    const steps = fc.array(fc.oneof(write, write, remove, ask, ask, catchUp), { maxLength: 60 });
    await fc.assert(
      fc.property(steps, fc.constantFrom("", "filter=Priority%20==%2050"), async (plan, query) => {
        const [ahead, behind] = [await run(), await run()];
        const entries: ((cluster: Cluster) => void)[] = [];
        const follower = new Follower(query);
        const check = async (asked: Running): Promise<void> => {
          await follower.ask(asked);
          const rows = (await asked.get(`/v1/jobs?${query}`)).json() as Row[];
          expect([...follower.rows.values()].sort((a, b) => (a.ID < b.ID ? -1 : 1))).toEqual(rows);
        };
        const apply = (entry: (cluster: Cluster) => void): void => {
          entry(ahead.cluster);
          entries.push(entry);
        };
        for (const step of plan) {
          if (step.kind === "write") apply((cluster) => void cluster.register(step.id, { Priority: step.priority }));
          else if (step.kind === "remove") apply((cluster) => void purge(cluster, step.id));
          else if (step.kind === "ask") await check(step.behind ? behind : ahead);
          else for (const entry of entries.splice(0, step.entries)) entry(behind.cluster);
        }
        await check(ahead);
        await Promise.all([ahead.stop(), behind.stop()]);
      }),
      { numRuns: 60, seed: 21 },
    );
  });
});
