import { describe, expect, test } from "@jest/globals";

import { IS_SOAK, SEARCH_SECONDS, SEED } from "../../../test/support/search.js";
import { COMMAND_IDS } from "../../state/src/commands/ids.js";
import { LOG_VERSION } from "../../state/src/commands/index.js";
import {
  replayCommand,
  type Script,
  scriptOf,
  shrinkScript,
  simulateBackup,
  simulateProduct,
  STEPS,
} from "../src/index.js";

async function run(script: Script) {
  const result = await simulateProduct(script);
  if (result.violation)
    throw new Error(
      `${result.story.slice(-60).join("\n")}\n${result.violation.message}\n\nAgain: ${replayCommand(script.seed, {})}`,
    );
  return result;
}

describe("a whole simulated cluster keeps the manual's promises", () => {
  test.each([
    3, 15, 43, 111, 131, 133, 207, 350, 538, 6124, 20122, 41480, 42353, 42477, 52477, 81782, 81839, 92238, 101016,
    110101, 110164, 113378, 115295, 122403, 123053, 123898, 124297,
  ])("with seed %i", async (seed) => {
    expect(
      (
        await run({
          ...scriptOf(seed),
          hasController: true,
          hasClusterNetwork: false,
          hasProject: false,
          hasRenames: false,
          hasIngress: false,
        })
      ).taskStarts,
    ).toBeGreaterThan(3);
  });

  test("lists a revert in another namespace", async () => {
    const { story } = await run(scriptOf(2310, { jobs: ["billing"], steps: [13] }));
    expect(story.join("\n")).toContain("rolling back to job version 0");
  });

  test.each([3, 15, 43])("in the cluster network, with seed %i", async (seed) => {
    expect((await run({ ...scriptOf(seed), hasClusterNetwork: true, hasIngress: false })).commands).toContain(
      "clusterNetworkUpdate",
    );
  });

  test.each([5, 15, 20])("with an ingress, with seed %i", async (seed) => {
    expect((await run({ ...scriptOf(seed), hasIngress: true })).commands).toContain("httpsWrite");
  });

  test("with a dead node that stays disconnected for its proxy", async () => {
    expect((await run(scriptOf(71))).story.join("\n")).toMatch(/n1 loses its disk.*node n1 is disconnected/s);
  });

  test.each([3, 15, 43])("with the releases of a Compose file, and seed %i", async (seed) => {
    const script = { ...scriptOf(seed, { jobs: ["api"] }), logVersion: LOG_VERSION, hasProject: true };
    expect((await run(script)).story.join("\n")).toContain("from a Compose file");
  });

  test("with crashes that the driver reports after min_healthy_time", async () => {
    const steps = Array.from({ length: 8 }, (_, at) => ({ name: "deploy", number: at + 1, atMs: at * 4000 }));
    const script = { ...scriptOf(1, { jobs: ["web"], servers: 1, seconds: 32 }), steps, hasSlowStops: false };
    expect((await run({ ...script, hasLateExits: true })).story.join("\n")).toMatch(/on n\d crashes/);
  });

  test("with agents that return before the replacements of their copies are healthy", async () => {
    const steps = Array.from({ length: 24 }, (_, at) => ({ name: "restartAgent", number: at + 1, atMs: at * 1300 }));
    const script = { ...scriptOf(1, { jobs: ["web"], servers: 1, seconds: 32 }), steps, logVersion: LOG_VERSION };
    expect((await run(script)).story.join("\n")).toContain("is away until a replacement runs");
  });

  test.each([37, 91, 263, 614])("with container engines that stop, and seed %i", async (seed) => {
    expect((await run(scriptOf(seed))).story.join("\n")).toMatch(/the container engine of n\d is away/);
  });

  test.each([54, 67])("with a release whose stored image was just collected, and seed %i", async (seed) => {
    expect((await run(scriptOf(seed))).story.join("\n")).toMatch(/job run .* fails: .* does not have the image/);
  });

  test.each([
    [11, /containers/],
    [480, /containers/],
    [597, /whose image is mistyped/],
  ])("with images from a registry, and seed %i", async (seed, told) => {
    expect((await run({ ...scriptOf(seed), hasContainers: true })).story.join("\n")).toMatch(told);
  });

  test("with a lost copy that stays in the catalog for its volume", async () => {
    expect((await run(scriptOf(570, { steps: [14] }))).story.join("\n")).toMatch(
      /cache\S+ \w+ on n2 starts.*n2 loses its disk/s,
    );
  });

  test("with a drain just as a node returns", async () => {
    expect((await run(scriptOf(84))).commands).toContain("nodeDrain");
  });

  test("with a system job's release just as an evicted copy may return", async () => {
    expect((await run(scriptOf(3028))).story.join("\n")).toContain("fills the disk");
  });

  test("with the result of lost batch work that arrives after a drain has stopped its replacement", async () => {
    expect((await run(scriptOf(7400617))).commands).toContain("nodeDrain");
  });

  test("with stop_on_client_after, and assignments that arrive at the end of an outage", async () => {
    expect((await run(scriptOf(612))).story.join("\n")).toMatch(
      /stop_on_client_after = 8s.*n2 is cut off.*on n2 is stopped/s,
    );
  });

  test("with a rejected copy that is rescheduled after the revert has failed too", async () => {
    expect((await run(scriptOf(274934776))).story.join("\n")).toContain("not rolling back to stable job version");
  });

  test("with a copy that fails in an outage, and still names that outage's timer", async () => {
    expect((await run(scriptOf(274934783, { steps: [8, 14] }))).story.join("\n")).toContain("node n4 is down");
  });

  test("with a CSI plugin that has no controller", async () => {
    const { commands, story } = await run({ ...scriptOf(3, { jobs: ["db"], seconds: 10 }), hasController: false });
    expect([...commands]).toEqual(expect.arrayContaining(["csiClaimAttach", "csiClaimRelease"]));
    expect(story.join("\n")).toContain("volume register data (CSI, no controller)");
  });

  if (IS_SOAK)
    test(
      "with fresh seeds",
      async () => {
        const endMs = performance.now() + SEARCH_SECONDS * 1000;
        for (let seed = SEED; performance.now() < endMs; seed++)
          expect((await run(scriptOf(seed))).steps).toBeGreaterThan(0);
      },
      SEARCH_SECONDS * 1000 + 1_200_000,
    );
});

/** The commands that the simulation does not propose, by reason. */
const NOT_SIMULATED: Record<string, RegExp> = {
  "the simulated cluster has no ACLs":
    /^(acl|authMethod|bindingRule|oneTimeToken|consul(Policy|Role|Token|BindingRule|AuthMethod|Acl))/,
  "simulated keys are not rotated, and no server joins with a key to wrap in time":
    /^(rootKeyWrap|rootKeyDelete|variableRekey)$/,
  "the simulated storage system has no snapshots, and needs no secrets": /^(csiSnapshot|csiVolumesEncrypt$)/,
  "no simulated job takes a lock": /^variableLock/,
  "only clients of the Consul API write these, and no job depends on them":
    /^(keyValue|transaction|session|preparedQuery|configEntry|nodeCoordinates|userEvent|catalogIndexCollect)/,
  "machines join and authenticate by TLS, which needs real sockets": /^(machine|joinToken)/,
  "the table of regions follows gossip and TLS, which need real sockets": /^regionsSet$/,
  "the mesh needs real sockets": /^(meshAuthority|virtualAddresses)/,
  "the Controller API has hosts of its own, which are not simulated":
    /^(host(Register|Mode|Remove|Reinstate)|instance|controller|engine|work)/,
  "`steppe migrate` needs a Nomad to read from": /^(objectsImport|importsForget)$/,
  "regions.cluster.test.ts requires these of the simulation of several regions": /^multiregion/,
  "alerts.cluster.test.ts requires these of the simulation of alerts": /^(problemsUpdate|alertsSet)$/,
  "it changes nothing": /^noop$/,
};

/** Each tour has its steps a second apart. */
const TOURS: { jobs: string[]; logVersion?: number; steps: string }[] = [
  {
    jobs: ["web"],
    steps:
      "markVersion scale deploy judgeByHand deploy failDeployment revert promote deleteRegistration deleteRegistration " +
      "deleteRegistration deleteRegistration cordon changeAlgorithm trySpareNamespace deleteVariable stop evaluate evaluate " +
      "collectGarbage saveSnapshot failToRestore restoreSnapshot",
  },
  {
    jobs: ["db", "cache"],
    steps: `trySpareDisk trySpareHostVolume releaseStickyVolume deploy deploy replaceDisk ${"purgeNode ".repeat(14)}`,
  },
  {
    jobs: ["report", "worker"],
    logVersion: 3,
    steps: `${"forceLaunch ".repeat(22)}collectGarbage saveSnapshot restoreSnapshot`,
  },
  { jobs: ["worker"], steps: "deployLate dispatch dispatch dispatch dispatch collectGarbage" },
];

describe("the simulation of whole clusters", () => {
  test("proposes every command that has no reason to be left out", async () => {
    const isExcused = (name: string) => Object.values(NOT_SIMULATED).some((names) => names.test(name));
    const missing = new Set<string>(Object.values(COMMAND_IDS).filter((name) => !isExcused(name)));
    const backup = await simulateBackup({ operation: "backup", step: "end", fault: "none" }, 1);
    for (const name of backup.commands) missing.delete(name);
    for (let seed = 1; seed <= 30 && missing.size > 0; seed++) {
      const { jobs, logVersion, steps: names } = TOURS[seed % TOURS.length]!;
      const steps = names
        .trim()
        .split(" ")
        .map((name, at) => ({ name, number: at + 1, atMs: at * 1000 }));
      const script = {
        ...scriptOf(seed, { jobs, servers: 1 }),
        steps,
        hasRenames: false,
        hasClusterNetwork: jobs.includes("web"),
        hasIngress: jobs.includes("web"),
        hasStoredImages: names.includes("deployLate"),
        ...(logVersion && { logVersion }),
      };
      for (const name of (await run(script)).commands) missing.delete(name);
    }
    expect([...missing]).toEqual([]);
  });

  test("gives the same run again, line by line", async () => {
    const traceOf = async () => {
      const lines: string[] = [];
      const { steps } = await simulateProduct(scriptOf(43, { seconds: 10 }), (line) => lines.push(line));
      return [...lines, steps];
    };
    const first = await traceOf();
    expect(first.length).toBeGreaterThan(50);
    expect(await traceOf()).toEqual(first);
  });

  test("shrinks a failure to the step that causes it, and names the command that repeats it", async () => {
    const given = { seconds: 8, servers: 1, jobs: ["web"] };
    const { name, number } = scriptOf(2, given).steps.at(-1)!;
    const steps = STEPS as Record<string, (typeof STEPS)[string]>;
    const sound = steps[name]!;
    steps[name] = (scenario, random, at) =>
      at === number ? scenario.parts.story.broken("a planted promise", "it is broken") : sound(scenario, random, at);
    try {
      const shrunk = await shrinkScript(2, given, await simulateProduct(scriptOf(2, given)), () => true);
      expect(shrunk.result.violation?.message).toBe("a planted promise: it is broken");
      expect(shrunk.result.story.join("\n")).toMatch(/\$ job run web \(release r0/);
      expect(replayCommand(2, shrunk.changes)).toBe(
        `npm run sim -- --seed 2 --replay --seconds 8 --servers 1 --jobs web --steps ${number}`,
      );
    } finally {
      steps[name] = sound;
    }
  });
});
