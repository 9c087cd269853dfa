import { afterAll, afterEach, beforeAll, expect, jest, test } from "@jest/globals";
import { type Cluster, createCluster } from "@steppe/testing";

import { until, witnesses } from "../../../../test/support/until.js";
import { Wait } from "../../src/waiting/wait.js";
import { call, type Shown, wordsOf } from "../transcript.js";
import { Site } from "./site.js";
import { type Cell, type Event, EVENTS, type Row, ROWS } from "./table.js";

/** Starts a cluster for the tests of the file. The result gives each test a site, which is removed after it. */
export function withCluster(): () => Site {
  const environment = { ...process.env };
  const sites: Site[] = [];
  let cluster: Cluster;
  beforeAll(async () => {
    cluster = await createCluster({ servers: 1, nodes: 2 });
    process.env["NOMAD_ADDR"] = cluster.address;
  });
  afterEach(async () => {
    jest.restoreAllMocks();
    for (const site of sites.splice(0)) await site.remove();
  });
  afterAll(async () => {
    process.env = environment;
    await cluster?.stop();
  });
  return () => sites[sites.push(new Site(cluster)) - 1];
}

/** A command that runs in this process. */
export class Running<Seen = undefined> {
  readonly written = { out: "", err: "" };
  #end: (Shown & { readonly seen: Seen }) | undefined;

  /** `look` is called at the moment of the exit. */
  constructor(line: string, look: () => Seen = () => undefined) {
    witnesses.clear();
    witnesses.add(() => `steppe ${line}\n${this.written.out}${this.written.err}`);
    void call(wordsOf(line), 0, this.written).then((shown) => (this.#end = { ...shown, seen: look() }));
  }

  get hasEnded(): boolean {
    return this.#end !== undefined;
  }

  /** Lets the cluster's time pass until the command exits. */
  async finish(site: Site) {
    await site.advanceUntil(() => this.hasEnded);
    return this.#end;
  }
}

async function runCell(site: Site, row: Row, event: Event, cell: Cell): Promise<void> {
  await cell.first?.(site);
  await row.prepare?.(site);
  await cell.before?.(site);
  site.markStart();
  const isHeld = event === "cancellation" || event === "restart";
  if (isHeld) await row.hold?.(site);
  const line = `${row.command} ${await row.words(site)}`;
  const start = () => new Running(line, () => row.goal(site));
  const first = event === "repetition" ? await start().finish(site) : undefined;
  const running = start();
  if (isHeld) {
    const isWaiting = row.isWaiting ?? (() => site.processes().some(site.isNew));
    await until(async () => running.hasEnded || (running.written.out !== "" && (await isWaiting(site))), "the wait");
    expect({ hasEnded: running.hasEnded, ...running.written }).toMatchObject({ hasEnded: false });
    await (event === "restart" ? restartServer(site, running) : cell.during(site));
    if (event === "cancellation") await until(() => running.hasEnded, "the end of the cancelled command");
    await row.release?.(site);
  }
  if (cell.exhaustsPatience) {
    await until(async () =>
      (await site.allocations()).some((one) => one.TaskStates?.t.Events.at(-1).Type === "Restarting"),
    );
    jest.spyOn(Wait.prototype, "hasLasted").mockReturnValue(true);
  }
  const { code, out, err, seen } = await running.finish(site);
  const text = out + err;
  expect({ code, firstCode: first?.code ?? code, text }).toEqual({
    code: cell.code,
    firstCode: cell.code,
    text: expect.stringMatching(cell.says ?? /^/),
  });
  const follows = (): boolean => row.soon?.(site) ?? true;
  if (code === 0) expect({ isTrue: seen, text }).toEqual({ isTrue: true, text });
  await until(() => (row.goal(site) && follows()) === (code === 0), `the processes to agree with exit code ${code}`);
}

async function restartServer({ cluster }: Site, running: Running<boolean>): Promise<void> {
  await cluster.servers[0].stop();
  await until(() => running.hasEnded || running.written.err.includes("Retrying"), "the command to notice the outage");
  await cluster.servers[0].start();
  await cluster.leader();
}

/** The cluster tier has each kind of wait once, with the events that have gone wrong before. */
const IN_EVERY_RUN: Readonly<Record<string, readonly Event[]>> = {
  "job run": ["success", "failure", "repetition"],
  "job run without a deployment": ["failure", "timeout"],
  "job eval -force-reschedule": ["success"],
  "job restart": ["repetition", "restart"],
  "node drain": ["cancellation", "timeout"],
  "job stop": ["timeout"],
  "job dispatch -wait": ["repetition", "timeout", "restart"],
};

/** Declares a test for each cell of the tier. */
export function testCells(newSite: () => Site, tier: "cluster" | "release"): void {
  for (const row of ROWS)
    for (const event of EVENTS) {
      const name = `${row.command} ${row.variant ?? ""}`.trim();
      const cell = row.cells[event];
      if (typeof cell === "string" || (IN_EVERY_RUN[name]?.includes(event) ? "cluster" : "release") !== tier) continue;
      test(`${name}: ${event} gives exit code ${cell.code}`, () => runCell(newSite(), row, event, cell));
    }
}
