import { afterEach, beforeEach, describe, expect, test } from "@jest/globals";
import {
  type Allocation,
  decode,
  DEFAULT_SCHEDULER_CONFIG,
  type Deployment,
  type Job,
  type Node,
  QuotaSpecSchema,
  TaskStateSchema,
} from "@steppe/structs";

import { ManualClock } from "../../../shared/test/manual-clock.js";
import { LeaderLoops } from "../../src/leader-loops.js";
import { makeJob, TestLeader } from "../fixtures.js";

let clock: ManualClock;
let leader: TestLeader;
let loops: LeaderLoops;

beforeEach(() => {
  clock = new ManualClock();
  leader = new TestLeader(clock);
  loops = new LeaderLoops(leader);
  loops.start();
});
afterEach(() => loops.stop());

/** Lets the loops finish what they do, which takes several of their rounds. */
async function settle() {
  for (let round = 0; round < 12; round++) await clock.pass(100);
}

const web = (options: Parameters<typeof makeJob>[0] = {}) => makeJob({ count: 3, ...options });
const release = (name: string, options: Parameters<typeof makeJob>[0] = {}) =>
  web({ ...options, task: { Env: { RELEASE: name } } });
const current = ({ ID }: Allocation) => leader.state.get("allocations", ID)!;
const granted = (job: Job) => leader.live(job).filter((one) => one.DesiredTransition?.RestartGranted);

function report(allocs: Allocation[], Health: string, more: { verdict?: boolean; request?: number } = {}) {
  const RollingRestart = more.request && { Status: "waiting", Request: more.request };
  const TaskStates = {
    t: decode(TaskStateSchema, { State: "running", Health, ...(RollingRestart && { RollingRestart }) }),
  };
  const updates = allocs.map(({ ID }) => ({ ID, ClientStatus: "running", ClientDescription: "", TaskStates }));
  leader.applyNow("allocClientUpdate", { allocs: updates, evaluations: [], nowNs: clock.nowMs() * 1e6 });
  if (more.verdict !== undefined) leader.report(allocs, "running", more.verdict);
}

async function run(job: Job, verdict = true) {
  leader.register(job);
  await settle();
  report(leader.live(job), "healthy", { verdict });
  await settle();
  return leader.live(job);
}

const DRAIN = { Deadline: 0, IgnoreSystemJobs: false, ForceDeadline: "0001-01-01T00:00:00Z", StartedAt: "" };
const setDrain = ({ ID: nodeID }: Node, drainStrategy: typeof DRAIN | null) =>
  leader.applyNow("nodeDrain", { nodeID, drainStrategy, markEligible: !drainStrategy, nowMs: clock.nowMs() });
const setStatus = ({ ID: nodeID }: Node, status: string) =>
  leader.applyNow("nodeStatusUpdate", { nodeID, status, nowMs: clock.nowMs(), evaluations: [] });
const pauseEvaluations = () =>
  leader.applyNow("schedulerConfigSet", { config: { ...DEFAULT_SCHEDULER_CONFIG, PauseEvalBroker: true } });

describe("a rolling restart", () => {
  test("takes no further copy when the job is scaled while one is down", async () => {
    leader.addNode();
    const [broken, ...others] = await run(web());
    report([broken!], "unhealthy");
    report(others, "healthy", { request: 1 });
    leader.register(web({ count: 4 }));
    await settle();
    expect(others.map((one) => current(one).DeploymentStatus)).toEqual([undefined, undefined]);
    expect(granted(web())).toEqual([]);
  });

  test("takes one of the copies that once missed their deadline, and serve now", async () => {
    leader.addNode();
    report(await run(web(), false), "healthy", { request: 1 });
    await settle();
    expect(granted(web())).toHaveLength(1);
  });

  test("waits for a copy whose health is unknown", async () => {
    leader.addNode();
    const [silent, ...others] = await run(web());
    report([silent!], "unknown");
    report(others, "healthy", { request: 1 });
    await settle();
    expect(granted(web())).toEqual([]);
    report([silent!], "healthy");
    await settle();
    expect(granted(web())).toHaveLength(1);
  });

  test("waits while the node of another copy is down, and goes on when that is back before an evaluation", async () => {
    const nodes = [leader.addNode(), leader.addNode()];
    const [asking, other] = await run(web({ count: 2, group: { Constraints: [{ Operand: "distinct_hosts" }] } }));
    const node = nodes.find(({ ID }) => ID === other!.NodeID)!;
    pauseEvaluations();
    setStatus(node, "down");
    report([asking!], "healthy", { request: 1 });
    await settle();
    expect(granted(web())).toEqual([]);
    setStatus(node, "ready");
    await settle();
    expect(granted(web())).toHaveLength(1);
  });

  test("of a system job replaces the copy that has failed before it takes another", async () => {
    const job = makeJob({ type: "system" });
    const nodes = [leader.addNode(), leader.addNode()];
    const [failed, other] = await run(job);
    leader.report([failed!], "failed");
    report([other!], "healthy", { request: 1 });
    await settle();
    expect([leader.live(job).length, granted(job)]).toEqual([nodes.length, []]);
    report(
      leader.live(job).filter(({ ID }) => ID !== other!.ID),
      "healthy",
    );
    await settle();
    expect(granted(job).map(({ ID }) => ID)).toEqual([other!.ID]);
  });
});

describe("a deployment", () => {
  test("of a system job fills the node of an old copy that was down, as soon as that fails", async () => {
    const options = { type: "system", count: 1, group: { Update: { MaxParallel: 1 } } };
    leader.addNode();
    leader.addNode();
    report(await run(release("a", options)), "unhealthy");
    leader.register(release("b", options));
    await settle();
    const versions = () =>
      leader
        .live(web())
        .map(({ Job }) => Job.Version)
        .sort();
    expect(versions()).toEqual([0, 1]);
    leader.report(
      leader.live(web()).filter(({ Job }) => Job.Version === 0),
      "failed",
    );
    await settle();
    expect(versions()).toEqual([1, 1]);
  });

  test("promotes no canary whose node is down, though no evaluation has said so yet", async () => {
    const node = leader.addNode();
    const options = { count: 1, group: { Update: { MaxParallel: 1, Canary: 1, AutoPromote: true } } };
    await run(release("1", options));
    leader.register(release("2", options));
    await settle();
    const canaries = leader.live(web()).filter(({ Job }) => Job.Version === 1);
    const isPromoted = () => leader.state.get("deployments", canaries[0]!.DeploymentID!)!.TaskGroups["g"]!.Promoted;
    pauseEvaluations();
    report(canaries, "healthy", { verdict: true });
    setStatus(node, "down");
    await settle();
    expect(isPromoted()).toBe(false);
    setStatus(node, "ready");
    await settle();
    expect(isPromoted()).toBe(true);
  });

  test("replaces first the copy that is down", async () => {
    leader.addNode();
    const old = await run(release("1"));
    const down = old.find(({ Name }) => Name.endsWith("[2]"))!;
    report([down], "unhealthy");
    leader.register(release("2"));
    await settle();
    expect(old.filter((one) => current(one).DesiredStatus === "stop")).toEqual([down]);
  });

  test("waits while one of its own copies fails a check, and then goes on", async () => {
    leader.addNode();
    await run(release("1"));
    leader.register(release("2"));
    await settle();
    const ofNew = () => leader.live(web()).filter(({ Job }) => Job.Version === 1);
    report(ofNew(), "unhealthy", { verdict: true });
    await settle();
    expect(ofNew()).toHaveLength(1);
    report(ofNew(), "healthy");
    await settle();
    expect(ofNew()).toHaveLength(2);
  });

  test("counts a restart that is on its way to the log", async () => {
    leader.addNode();
    const old = await run(release("1"));
    const last = old.find(({ Name }) => Name.endsWith("[2]"))!;
    let land = (): void => undefined;
    leader.overtaking.set("allocDesiredTransition", () => new Promise<void>((resolve) => (land = resolve)));
    report([last], "healthy", { request: 1 });
    await settle();
    leader.register(release("2"));
    await settle();
    land();
    await settle();
    expect(old.filter((one) => current(one).DesiredStatus === "stop")).toEqual([last]);
  });
});

describe("after a failed deployment", () => {
  const fail = () => {
    const [{ ID: DeploymentID }] = [...leader.state.scan("deployments")].filter(
      ({ Status }) => Status === "running",
    ) as [Deployment];
    const update = { DeploymentID, Status: "failed", StatusDescription: "" };
    leader.applyNow("deploymentStatusUpdate", { update, job: null, evaluation: null } as never);
  };

  test("a copy that ran before it is still rescheduled", async () => {
    const group = { ReschedulePolicy: { Unlimited: true, Delay: 5e9, DelayFunction: "constant" } };
    leader.addNode();
    const [old] = await run(web({ count: 1, group }));
    leader.register(web({ count: 2, group }));
    await settle();
    fail();
    leader.report(leader.live(web()), "failed");
    leader.register(web({ count: 2, group }));
    for (let second = 0; second < 6; second++) await settle();
    expect(leader.live(web()).map(({ PreviousAllocation }) => PreviousAllocation)).toEqual([old!.ID]);
  });

  const RESCHEDULED = { ReschedulePolicy: { Unlimited: true, Delay: 5e9, DelayFunction: "constant" } };

  test.each(["fails", "is drained"])("an old copy that %s is replaced with its own version", async (event) => {
    const options = { count: 2, group: RESCHEDULED };
    const node = leader.addNode();
    await run(release("good", options));
    leader.addNode();
    leader.register(release("bad", options));
    await settle();
    fail();
    const old = leader.live(web()).find(({ Job }) => Job.Version === 0)!;
    if (event === "fails") leader.report([old], "failed");
    else setDrain(node, { ...DRAIN, Deadline: -1 });
    leader.register(release("bad", options));
    for (let second = 0; second < 6; second++) await settle();
    const replacement = leader.live(web()).find(({ PreviousAllocation }) => PreviousAllocation === old.ID);
    expect(replacement?.Job.TaskGroups[0]?.Tasks[0]?.Env).toEqual({ RELEASE: "good" });
  });

  test.each([
    ["gets another try with a new value", RESCHEDULED, 2],
    ["stays down if its job forbids rescheduling", { ReschedulePolicy: { Attempts: 0, Unlimited: false } }, 1],
  ])("a copy that it has started in vain %s", async (_outcome, group, copies) => {
    leader.addNode();
    const [old] = await run(web({ count: 1, group }));
    leader.register(web({ count: 2, group }));
    await settle();
    fail();
    leader.report(
      leader.live(web()).filter(({ ID }) => ID !== old!.ID),
      "failed",
    );
    report([old!], "healthy", { request: 1 });
    await settle();
    expect(leader.live(web())).toHaveLength(copies);
    expect(granted(web())).toEqual([]);
  });

  test("a copy that a drain has stopped without room comes back when there is room", async () => {
    const node = leader.addNode();
    leader.register(web({ count: 1 }));
    await settle();
    fail();
    report(leader.live(web()), "healthy");
    setDrain(node, DRAIN);
    await settle();
    expect(leader.live(web())).toEqual([]);
    const other = leader.addNode();
    await settle();
    expect(leader.live(web()).map(({ NodeID }) => NodeID)).toEqual([other.ID]);
  });
});

describe("a move", () => {
  const Migrate = { StartFirst: true };

  test("keeps its old copy if the node of the replacement is drained by force", async () => {
    const first = leader.addNode();
    const [old] = await run(web({ count: 1, group: { Migrate } }));
    const second = leader.addNode();
    setDrain(first, DRAIN);
    await settle();
    const third = leader.addNode();
    const on = ({ ID }: Node) => leader.live(web()).filter(({ NodeID }) => NodeID === ID);
    report(on(second), "healthy");
    setDrain(second, { ...DRAIN, Deadline: -1 });
    await settle();
    expect(current(old!).DesiredStatus).toBe("run");
    report(on(third), "healthy");
    await settle();
    expect(leader.live(web()).map(({ NodeID }) => NodeID)).toEqual([third.ID]);
  });

  test("keeps its old copy if the node of the replacement is down, and no evaluation has said so yet", async () => {
    const first = leader.addNode();
    const [old] = await run(web({ count: 1, group: { Migrate } }));
    const second = leader.addNode();
    setDrain(first, DRAIN);
    await settle();
    report(
      leader.live(web()).filter(({ NodeID }) => NodeID === second.ID),
      "healthy",
    );
    pauseEvaluations();
    setStatus(second, "down");
    await settle();
    expect(current(old!)).toMatchObject({ DesiredStatus: "run", DesiredTransition: { StartFirst: true } });
  });

  test("ends if a release renames the group before the replacement is placed", async () => {
    const first = leader.addNode();
    await run(web({ count: 1, group: { Migrate } }));
    setDrain(first, DRAIN);
    await settle();
    leader.register(web({ count: 1, group: { Migrate, Name: "renamed" } }));
    const second = leader.addNode();
    await settle();
    report(
      leader.live(web()).filter(({ NodeID }) => NodeID === second.ID),
      "healthy",
    );
    await settle();
    expect(leader.live(web()).map(({ TaskGroup }) => TaskGroup)).toEqual(["renamed"]);
  });

  test("of a cancelled drain is dropped, and the job can be updated", async () => {
    const options = { count: 1, group: { Migrate, Networks: [{ ReservedPorts: [{ Label: "http", Value: 80 }] }] } };
    const node = leader.addNode();
    const [alloc] = await run(release("1", options));
    setDrain(node, DRAIN);
    await settle();
    expect(current(alloc!).DesiredTransition).toMatchObject({ Migrate: true, StartFirst: true });
    setDrain(node, null);
    await settle();
    expect(leader.live(web())).toMatchObject([{ ID: alloc!.ID, DesiredTransition: { Migrate: false } }]);
    leader.register(release("2", options));
    await settle();
    expect(leader.live(web()).map(({ Job }) => Job.Version)).toEqual([1]);
  });

  test("starts first in a namespace that has used its quota, which still stops further copies", async () => {
    const quota = decode(QuotaSpecSchema, { Name: "q", Limits: [{ Region: "global", RegionLimit: { MemoryMB: 64 } }] });
    leader.applyNow("quotaUpsert", { quotas: [quota] } as never);
    leader.applyNow("namespaceUpsert", { namespaces: [{ Name: "default", Quota: "q" }] } as never);
    const node = leader.addNode();
    await run(web({ count: 1, group: { Migrate } }));
    const other = leader.addNode();
    setDrain(node, DRAIN);
    await settle();
    expect(
      leader
        .live(web())
        .map(({ NodeID }) => NodeID)
        .sort(),
    ).toEqual([node.ID, other.ID].sort());
    leader.register(web({ count: 2, group: { Migrate } }));
    await settle();
    expect(leader.live(web())).toHaveLength(2);
  });

  test.each(["is ineligible", "is full"])("whose target %s is dropped, and restarts nothing", async (state) => {
    leader.addNode();
    const allocs = await run(web());
    const target = leader.addNode(state === "is full" ? { Drivers: {}, Attributes: {}, ComputedClass: "v1:2" } : {});
    if (state === "is ineligible") setDrain(target, DRAIN);
    const marks = Object.fromEntries(allocs.map(({ ID }) => [ID, { MoveTo: target.ID }]));
    leader.applyNow("allocDesiredTransition", { allocs: marks, evaluations: [] });
    for (const _ of allocs) await settle();
    expect(allocs.map(current)).toMatchObject(
      allocs.map(() => ({ DesiredStatus: "run", DesiredTransition: { Migrate: false, MoveTo: "" } })),
    );
  });
});

test("a job does not start on the health of a copy whose node is down, and starts when that is back", async () => {
  const node = leader.addNode();
  await run(makeJob({ id: "db" }));
  const elsewhere = { LTarget: "${node.unique.id}", RTarget: leader.addNode().ID, Operand: "=" };
  // The evaluation of `db` has to wait.
  loops.broker.setKinds(["batch"]);
  setStatus(node, "down");
  const job = { DependsOn: [{ Job: "db", Condition: "healthy" }], Constraints: [elsewhere] };
  const waiting = web({ type: "batch", count: 1, job });
  leader.register(waiting);
  await settle();
  expect(leader.live(waiting).map(({ Name }) => Name)).toEqual([]);
  setStatus(node, "ready");
  await settle();
  expect(leader.live(waiting)).toHaveLength(1);
});

test.each([
  ["a first start", []],
  ["an update in place", [web({ id: "db", count: 1, job: { Meta: {}, Priority: 60 } })]],
])(
  "a job does not start on a copy that has not been healthy for min_healthy_time, after %s",
  async (_name, updates) => {
    leader.addNode();
    const db = makeJob({ id: "db", group: { Update: { MaxParallel: 0 } } });
    for (const job of [db, ...updates]) {
      leader.register(job);
      await settle();
    }
    report(leader.live(db), "starting");
    leader.register(web({ count: 1, job: { DependsOn: [{ Job: "db", Condition: "healthy" }] } }));
    await settle();
    expect(leader.live(web()).length).toBe(0);
    report(leader.live(db), "healthy");
    await settle();
    expect(leader.live(web()).length).toBe(1);
  },
);

describe("copies that were added while a new version waits count against max_parallel", () => {
  const job = { DependsOn: [{ Job: "schema", Condition: "complete" }] };

  async function grow() {
    const node = leader.addNode();
    await run(release("1", { count: 1 }));
    const copies = await run(release("2", { count: 4, job }));
    expect(copies.map(({ Job }) => Job.Version)).toEqual([0, 0, 0, 0]);
    return { node, copies: copies.sort((a, b) => a.Name.localeCompare(b.Name)) };
  }

  test("in a drain", async () => {
    const { node, copies } = await grow();
    leader.addNode();
    setDrain(node, DRAIN);
    await settle();
    expect(copies.filter((one) => current(one).DesiredStatus === "stop").length).toBe(1);
  });

  test.each(["is unhealthy", "has failed"])("in a rolling restart, when the last of them %s", async (state) => {
    const { copies } = await grow();
    if (state === "has failed") leader.report(copies.slice(3), "failed");
    else report(copies.slice(3), "unhealthy");
    report(copies.slice(0, 3), "healthy", { request: 1 });
    await settle();
    expect(granted(web()).length).toBe(0);
  });
});

describe("a disconnected node", () => {
  const patient = makeJob({ id: "patient", group: { Disconnect: { LostAfter: 10e9 } } });

  test("keeps no service of an allocation that is lost", async () => {
    const node = leader.addNode();
    const allocs = [...(await run(patient)), ...(await run(web({ count: 1 })))];
    const upserts = allocs.map(({ ID, JobID }) => ({
      ID,
      ServiceName: JobID,
      Namespace: "default",
      NodeID: node.ID,
      AllocID: ID,
      JobID,
    }));
    leader.applyNow("servicesUpdate", { nodeID: node.ID, upserts, deletes: [] } as never);
    setStatus(node, "disconnected");
    await settle();
    await settle();
    expect([...leader.state.scan("serviceRegistrations")].map(({ JobID }) => JobID)).toEqual(["patient"]);
  });

  test("is down once lost_after has passed", async () => {
    const node = leader.addNode();
    await run(patient);
    setStatus(node, "disconnected");
    for (let second = 0; second < 5; second++) await settle();
    expect(leader.state.get("nodes", node.ID)?.Status).toBe("disconnected");
    for (let second = 0; second < 7; second++) await settle();
    expect(leader.state.get("nodes", node.ID)?.Status).toBe("down");
  });
});
