import { mkdtempSync } from "node:fs";
import { resolve } from "node:path";

import { FAKE_NODE } from "../../../../test/support/csi/fake-node.js";
import { until } from "../../../../test/support/until.js";
import type { Stage } from "../flags/caller.js";
import { CSI_MODES, csiVolume, hostVolume, jobWithCanary, newName, registerJob, runningJob } from "./objects.js";

interface Target {
  /** The object's whole ID. */
  readonly id: string;
  /** The command's flags and arguments, with `@` in place of the ID. */
  readonly rest: string;
  /** The server's error, for a request that this cluster cannot carry out. */
  readonly refusal?: string;
}

const ofJob = (rest: string) => async (stage: Stage) => ({ id: (await runningJob(stage)).job, rest });
const ofAllocation = (rest: string) => async (stage: Stage) => ({ id: (await runningJob(stage)).allocation, rest });
const ofDeployment = async (stage: Stage) => ({ id: (await jobWithCanary(stage)).deployment, rest: "-detach @" });
const ofNode = (rest: string) => async (stage: Stage) => ({
  id: (await stage.steppe.json("node status node-2")).ID,
  rest,
});

/** Each command that deletes, stops or overwrites an object that a prefix can name, and how to make such an object. */
export const TARGETS: Record<string, (stage: Stage) => Promise<Target>> = {
  "job stop": ofJob("-purge -detach @"),
  "job restart": async (stage) => {
    const Update = { MaxParallel: 1, MinHealthyTime: 0, HealthCheck: "task_states" };
    return { id: (await runningJob(stage, { group: { Update } })).job, rest: "@" };
  },
  "job scale": ofJob("-detach @ 0"),
  "job revert": async (stage) => {
    const id = await registerJob(stage);
    await registerJob(stage, { id, release: "2" });
    return { id, rest: "-detach @ 0" };
  },
  "job promote": async (stage) => ({ id: (await jobWithCanary(stage)).job, rest: "-detach @" }),
  "job tag unset": async (stage) => {
    const id = await registerJob(stage);
    await stage.steppe.ok(`job tag apply -name=good ${id}`);
    return { id, rest: "-name=good @" };
  },
  "alloc stop": ofAllocation("-detach @"),
  "alloc restart": ofAllocation("@"),
  "alloc signal": ofAllocation("-s=SIGHUP @"),
  "deployment fail": ofDeployment,
  "deployment promote": ofDeployment,
  "eval delete": async (stage) => {
    await stage.steppe.ok("operator scheduler set-config -pause-eval-broker=true");
    const [{ ID }] = await stage.steppe.json(`eval list -job=${await registerJob(stage)}`);
    return { id: ID, rest: "@" };
  },
  "node drain": ofNode("-enable -detach @"),
  "node meta apply": ofNode("-node-id=@ -unset=rack"),
  "volume delete": async (stage) => ({
    id: (await hostVolume(stage, "create", { name: newName("volume") })).id,
    rest: "@",
  }),
  "volume deregister": async (stage) => {
    const { ID } = await stage.steppe.json("node status node-1");
    const fields = { name: newName("volume"), node_id: ID, host_path: resolve(mkdtempSync("files-")) };
    return { id: (await hostVolume(stage, "register", fields)).id, rest: "@" };
  },
  "volume claim delete": async (stage) => {
    const { ID } = await stage.steppe.json("node status node-1");
    const name = newName("volume");
    await hostVolume(stage, "create", { name, node_id: ID });
    const { job } = await runningJob(stage, {
      group: { Volumes: { v: { Type: "host", Source: name, Sticky: true } } },
    });
    return { id: (await stage.steppe.json(`volume claim list -job=${job}`))[0].ID, rest: "@" };
  },
  "volume detach": async (stage) => ({
    id: FAKE_NODE,
    rest: `${await claimedCSIVolume(stage)} @`,
  }),
  "operator root keyring remove": async ({ steppe }) => {
    const { KeyID } = await steppe.json("operator root keyring rotate");
    await steppe.ok("operator root keyring rotate");
    return { id: KeyID, rest: "-force @" };
  },
  "operator raft remove-peer": async ({ steppe }) => ({
    id: (await steppe.json("operator raft list-peers")).Servers[0].ID,
    rest: "-peer-id=@",
    refusal: "The only server that votes cannot be removed",
  }),
};

/** Those of `TARGETS` whose object has a UUID and a namespace. */
export const NAMESPACED_UUIDS = Object.keys(TARGETS).filter((name) =>
  /^(alloc|deployment|eval|volume (?!detach))/.test(name),
);

/** A CSI volume that an allocation on the fake node has claimed. */
export async function claimedCSIVolume(stage: Stage): Promise<string> {
  const volume = newName("disk");
  await csiVolume(stage, volume);
  const Volumes = { v: { Type: "csi", Source: volume, ...CSI_MODES } };
  const TaskGroups = [{ Name: "g", Volumes, Tasks: [{ Name: "t", Driver: "fake" }] }];
  await stage.cluster.api.put("/v1/jobs", { Job: { ID: newName("job"), Namespace: stage.namespace, TaskGroups } });
  await until(async () => (await stage.steppe.json(`volume status ${volume}`)).Claims.length > 0, "the claim");
  return volume;
}

/** Commands that run a job's programs or connect to them, with `@` in place of the job. They have no -yes. */
export const RUNNING = {
  "job start": "-detach @",
  "job dispatch": "-detach @",
  "job periodic force": "-detach @",
  "job action": "-i=false -job=@ reset",
  "alloc exec": "-i=false -job @ /bin/true",
  "port-forward": "@ 5432",
};

/** Commands that accept only a whole name, or an ID as their list shows it. */
export const WITHOUT_PREFIXES = [
  ...["policy", "token", "role", "auth-method", "binding-rule"].map((kind) => `acl ${kind} delete`),
  ...["token", "role", "auth-method", "binding-rule"].map((kind) => `acl ${kind} update`),
  ...["join", "invite", "remove", "token create", "token revoke"].map((verb) => `cluster ${verb}`),
  ...["add", "use", "delete", "env"].map((verb) => `context ${verb}`),
  ...["now", "set", "verify", "restore", "cancel"].map((verb) => `backup ${verb}`),
  ...["up", "ps", "exec", "run", "restart", "rollback"].map((verb) => `compose ${verb}`),
  "registry login",
  "registry logout",
  "cluster federate",
  "cluster region remove",
  "acl token block",
  "volume move",
  "acl policy apply",
  "acl token create",
  "namespace apply",
  "namespace delete",
  "node pool delete",
  "quota delete",
  "var put",
  "var purge",
  "var lock",
  "service delete",
  "job rebalance",
  "migrate switch",
  "volume create",
  "volume register",
  "volume snapshot create",
  "volume snapshot delete",
  "intention allow",
  "intention create",
  "intention deny",
  "intention delete",
  "node add",
  "node adopt",
  "image push",
  "node config",
  "server join",
  "server force-leave",
  "operator raft pass-over",
  "operator consul-datacenter",
  "operator api",
  ...["install", "use", "remove"].map((verb) => `operator gossip keyring ${verb}`),
];

/** Commands that accept a prefix unconfirmed, because they themselves delete, stop and overwrite nothing. */
export const HARMLESS = [
  // Their -node only chooses where a Compose project's volumes are created.
  "job run",
  "job plan",
  "job domains",
  "job tag apply",
  "job eval",
  "deployment pause",
  "deployment resume",
  "deployment unblock",
  "node eligibility",
  "node identity renew",
  "operator raft transfer-leadership",
  "operator debug",
  "monitor",
  "monitor export",
  "ui",
  "completion",
];
