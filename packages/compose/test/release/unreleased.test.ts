import { expect, test } from "@jest/globals";

import { type Decision, nextStep, type Observed, unreleasedAfter, type Wanted } from "../../src/index.js";
import { clusterWith, DB, shop, wantedOf, web } from "./projects.js";

const AGAIN = "The servers do not finish this release: once the cause is gone, run the same command again";
const DRY_RUN = { Warnings: "", FailedTGAllocs: null, Annotations: null };

function withoutDatabaseNode(services: string[]): Observed {
  const observed = clusterWith([services]);
  const copy = observed.jobs.get("shop")!.allocations.find(({ TaskGroup }) => TaskGroup === "db");
  Object.assign(copy, { ClientStatus: "unknown", NodeName: "server-2" });
  return observed;
}

/** Decides once a second until the run ends. No registration changes a job. */
function runToEnd(wanted: Wanted, observed: Observed, afterEachStep = (_decision: Decision) => {}) {
  let last: Decision | undefined;
  for (let nowMs = 0; nowMs < 100_000; nowMs += 1000) {
    const response = last?.step.kind === "register" ? { registeredIndex: last.step.index } : { dryRun: DRY_RUN };
    last = nextStep(wanted, { ...observed, nowMs }, last?.memory, response);
    if (last.step.kind === "end") return { ...last.step, verdict: last.notes.at(-1).text };
    if (last.step.kind === "saveState") observed = { ...observed, state: last.step.state };
    afterEachStep(last);
  }
  throw new Error("the run has not ended");
}

test("a run that waits for its database's node names the later steps, and does not say that it goes on", () => {
  expect(runToEnd(wantedOf(shop(2)), withoutDatabaseNode(shop()))).toMatchObject({
    code: 2,
    verdict: 'Job "shop" waits for a node. See `steppe job why shop`',
    unreleased: `Not released: migrate, web. ${AGAIN}`,
  });
});

test("a run that waits for a node in its last step says that it goes on", () => {
  const end = runToEnd(wantedOf([DB, web()]), withoutDatabaseNode([DB, web()]));
  expect(end).toMatchObject({ code: 2, verdict: expect.stringContaining("goes on when it finds one") });
  expect(end.unreleased).toBeUndefined();
});

test.each([
  ["n2", /^Job "shop" cannot start db: the node of its storage is no longer in the cluster.*backup restore.*-node$/],
  ["n1", /waits for a node, and goes on when it finds one/],
])("a run whose storage is on n1, in a cluster with the node %s, says whether waiting helps", (ID, verdict) => {
  const observed = { ...clusterWith([[DB, web()]]), nodes: [{ ID, Name: "server-1" }] };
  const main = observed.jobs.get("shop")!;
  main.allocations.shift();
  main.evaluations.push({ Status: "blocked", FailedTGAllocs: { db: {} } });
  expect(runToEnd(wantedOf([DB, web()]), observed)).toMatchObject({ code: 2, verdict: expect.stringMatching(verdict) });
});

test("a run whose unchanged database waits for its container engine names that, and does not blame the file", () => {
  const observed = clusterWith([shop()]);
  const copy = observed.jobs.get("shop")!.allocations.find(({ TaskGroup }) => TaskGroup === "db");
  const state = { State: "pending", StartedAt: "2026-01-01T00:00:00Z", Events: [{ Type: "Waiting For Engine" }] };
  Object.assign(copy, { ClientStatus: "pending", NodeName: "server-2", TaskStates: { db: state } });
  const shown = new Set<string>();
  const end = runToEnd(wantedOf(shop(2)), observed, ({ notes }) => notes.forEach(({ text }) => shown.add(text)));
  expect(shown).toContain(
    "db: The container engine docker does not respond on server-2: start it there, as with `systemctl start docker`",
  );
  expect(end).toMatchObject({
    code: 1,
    verdict: 'Job "shop" waits for the container engine',
    unreleased: `Not released: migrate, web. ${AGAIN}`,
  });
});

test("a schedule is not released while the services wait for a node", () => {
  const report = 'report: { image: app, x-schedule: "0 3 * * *" }';
  expect(runToEnd(wantedOf([DB, report]), withoutDatabaseNode([DB]))).toMatchObject({
    verdict: expect.not.stringContaining("goes on"),
    unreleased: `Not released: the schedule "shop-report-schedule". ${AGAIN}`,
  });
});

test("a run whose job somebody else has changed does not advise a repetition", () => {
  const observed = withoutDatabaseNode(shop());
  const { versions } = observed.jobs.get("shop")!;
  const changeDuringWait = ({ step }: Decision) => {
    if (step.kind === "wait") versions.unshift({ ...versions[0], Version: 1, JobModifyIndex: 101 });
  };
  expect(runToEnd(wantedOf(shop(2)), observed, changeDuringWait)).toMatchObject({
    code: 1,
    unreleased: expect.stringMatching(/^Not released: migrate, web\. See `steppe compose releases` first/),
  });
});

test.each([
  ["a rename", [web("site")], {}, `Not released: site, the removal of web. ${AGAIN}`],
  ["a rollback", [web("web", 0)], { rollbackTo: 3 }, `Not released: web. ${AGAIN}, and name release 3`],
  ["an unchanged file", [web()], {}, undefined],
])("what is left of %s follows from the cluster", (_name, services, options, line) => {
  expect(unreleasedAfter(wantedOf(services, options), clusterWith([[web()]]))).toBe(line);
});
