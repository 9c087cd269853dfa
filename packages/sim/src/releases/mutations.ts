import type { Mutation } from "../mutations.js";

const RELEASE = "packages/compose/src/release";

/** Bugs of Compose releases, most of which the product once had. The search must find them from seeds alone. */
const bugs: readonly Omit<Mutation, "suite">[] = [
  {
    name: "the servers revert a project to the version that has only its database",
    file: `${RELEASE}/versions.ts`,
    before: "running) : { release };",
    after:
      "running) : running && groups.every((one) => !findGroup(running, one.Name) || isSafeReturn(running, [one])) ? { isWhole: true } : { release };",
  },
  {
    name: "a migration holds the last stable version's services, and not those that run",
    file: `${RELEASE}/versions.ts`,
    before: "const held = reason === undefined ? [] : runningGroups(situation);",
    after: "const held = reason === undefined ? [] : (main.versions.find(({ Stable }) => Stable)?.TaskGroups ?? []);",
  },
  {
    name: "a revert takes a database back with the service that has crashed",
    file: `${RELEASE}/history.ts`,
    before: "return (barrier ?? working).group;",
    after: "return working.group;",
  },
  {
    name: "the servers revert the whole job, and take a database back with the service that has crashed",
    file: `${RELEASE}/versions.ts`,
    before: "running) : { release };",
    after:
      "running) : running?.Stable && groups.every(({ Name }) => findGroup(running, Name)) ? { isWhole: true } : { release };",
  },
  {
    name: "only the command reverts a release",
    file: `${RELEASE}/versions.ts`,
    before: "running) : { release };",
    after: "running) : {};",
  },
  {
    name: "old copies stop as soon as the new ones are healthy",
    file: `${RELEASE}/observation.ts`,
    before: "return observed.length > 0;",
    after: "return false;",
  },
  {
    name: "a renamed service stops before its successor serves the domain",
    file: `${RELEASE}/next-step.ts`,
    before: "    handOverDomains,\n",
    after: "",
  },
  {
    name: "a second database may write to the directory of the first",
    file: `${RELEASE}/refusals.ts`,
    before: '  "shared-data": sharedData,\n',
    after: "",
  },
  {
    name: "an old -node starts the database on old data",
    file: `${RELEASE}/refusals.ts`,
    before: '  "other-node": otherNode,\n',
    after: "",
  },
  {
    name: "a revert gives the services a password that the database has dropped",
    file: `${RELEASE}/next-step.ts`,
    before: "[releasePasswords, ...wholeOf(translation).schedules.map(givePasswords)]",
    after: "[]",
  },
  {
    name: "a rollback succeeds without a schedule that it cannot restore",
    file: `${RELEASE}/rollback.ts`,
    before: "risks.length + obstacles.length > 0",
    after: "risks.length > 0",
  },
  {
    name: "a schedule gets its new version before the services are healthy",
    file: `${RELEASE}/next-step.ts`,
    before: "    releaseAll,\n",
    after: "    ...schedules.map(registerSchedule),\n    releaseAll,\n",
  },
  {
    name: "a migration whose start was not reported is replaced while its node is away",
    file: "packages/scheduler/src/reconciliation/classification.ts",
    before: "AllocClientStatus.running || isExclusiveRun(alloc);",
    after: "AllocClientStatus.running;",
  },
  {
    name: "a stop signals the database together with the services that need it",
    file: "packages/scheduler/src/reconciliation/stop-order.ts",
    before: "return new Set(held);",
    after: "return new Set();",
  },
  {
    name: "a service starts before its database after a boot",
    file: "packages/client/src/hooks/dependencies/hook.ts",
    before: "task.wasInterrupted && !task.running && needsOthers()",
    after: "false",
  },
];

export const releaseMutations: readonly Mutation[] = bugs.map((bug) => ({ ...bug, suite: "releases" }));
