import { writeFileSync } from "node:fs";

import { archiveOf, imageOf } from "../../../../test/support/images/archives.js";
import { until } from "../../../../test/support/until.js";
import { csiVolume, hostVolume, jobWithCanary, newName, registerJob, runningJob } from "../destructive/objects.js";
import { TARGETS } from "../destructive/targets.js";
import type { Stage } from "../flags/caller.js";

/** A command's arguments. A command that cannot succeed in this cluster must get as far as `refusal`. */
type Call = string | { readonly words: string; readonly refusal: string | undefined };
type MakeCall = (stage: Stage) => Call | Promise<Call>;

function file(name: string, content: object): string {
  writeFileSync(name, JSON.stringify(content));
  return name;
}

const task = { Name: "t", Driver: "mock_driver", Config: { run_for: "1h" } };
const jobFile = (): string =>
  file("job.json", { Job: { ID: newName("job"), TaskGroups: [{ Name: "g", Tasks: [task] }] } });

/** One job for all commands that only read. */
let shown: ReturnType<typeof runningJob> | undefined;
function shownJob(stage: Stage) {
  const Actions = [{ Name: "hello", Command: "/bin/true" }];
  const Config = { command: "/bin/sleep", args: ["600"] };
  const group = {
    Update: { MaxParallel: 1, MinHealthyTime: 0, HealthCheck: "task_states" },
    Count: 1,
    Scaling: { Min: 0, Max: 5 },
    Services: [{ Name: "web", Provider: "nomad" }],
    Tasks: [{ Name: "t", Driver: "raw_exec", Config, Actions }],
  };
  return (shown ??= runningJob(stage, { group }));
}

async function project(stage: Stage): Promise<string> {
  const id = newName("project");
  const Tasks = [{ Name: "t", Driver: "raw_exec", Config: { command: "/bin/sleep", args: ["600"] } }];
  const Update = { MaxParallel: 1, MinHealthyTime: 0, HealthCheck: "task_states" };
  await runningJob(stage, { id, job: { Meta: { compose_project: id } }, group: { Update, Tasks } });
  return `-p ${id}`;
}

const job = async (stage: Stage) => (await shownJob(stage)).job;
const allocation = async (stage: Stage) => (await shownJob(stage)).allocation;
const node = async ({ steppe }: Stage) => (await steppe.json("node status node-1")).ID as string;
const canary = async (stage: Stage) => `-detach ${(await jobWithCanary(stage)).deployment}`;
const first = async (stage: Stage, list: string) =>
  (await until(async () => (await stage.steppe.json(`${list} ${await job(stage)}`))[0], list)).ID as string;
const batchJob = (stage: Stage, fields: object) =>
  registerJob(stage, { job: { Type: "batch", ...fields }, group: { Update: null } });
const each = (commands: string[], make: MakeCall) => Object.fromEntries(commands.map((name) => [name, make]));

const LIMITS = [{ Region: "global", RegionLimit: { CPU: 100 } }];
const objectFile = (command: string, Name: string): string =>
  file("object.json", command === "quota apply" ? { Name, Limits: LIMITS } : { Name });

async function made({ steppe }: Stage, command: string, name: string): Promise<string> {
  await steppe.ok(`${command} -json ${objectFile(command, name)}`);
  return name;
}

async function variable({ steppe }: Stage): Promise<string> {
  const path = newName("variable");
  await steppe.ok(`var put ${path} a=1`);
  return path;
}

async function service(stage: Stage): Promise<string> {
  await shownJob(stage);
  return (await until(async () => (await stage.steppe.json("service info web").catch(() => []))[0], "the service")).ID;
}

const destructive = Object.entries(TARGETS).map(([name, makeTarget]): [string, MakeCall] => [
  name,
  async (stage) => {
    const { id, rest, refusal } = await makeTarget(stage);
    return { words: rest.replace("-purge ", "").replace("@", id), refusal };
  },
]);

const GOSSIP_KEY = Buffer.alloc(32, 1).toString("base64");

/** A call of each command, with objects that a management token makes first. The others have no arguments. */
export const CALLS: Record<string, MakeCall> = {
  ...Object.fromEntries(destructive),
  ...each(["job status", "job history", "job inspect", "job allocs", "job deployments", "job why"], job),
  ...each(["job timeline", "job domains", "job scaling-events", "job logs"], job),
  ...each(["alloc status", "alloc checks", "alloc logs", "alloc fs"], allocation),
  "image push": () => `-archive=${archiveOf(imageOf())} app`,
  ...each(["job validate", "job plan"], () => `-json ${jobFile()}`),
  ...each(["deployment pause", "deployment resume"], canary),
  ...each(["node identity get", "node identity renew"], node),
  ...each(["node pool info", "node pool nodes", "node pool jobs"], () => "default"),
  ...each(["quota status", "quota inspect", "quota delete"], (stage) => made(stage, "quota apply", newName("quota"))),
  "node pool apply": () => `-json ${objectFile("node pool apply", newName("pool"))}`,
  "quota apply": () => `-json ${objectFile("quota apply", newName("quota"))}`,
  ...each(["var get", "var purge"], variable),
  ...each(
    ["install", "use", "remove"].map((verb) => `operator gossip keyring ${verb}`),
    () => ({ words: GOSSIP_KEY, refusal: "ncrypt" }),
  ),
  "operator gossip keyring list": () => ({ words: "", refusal: "ncrypt" }),
  "job run": () => `-detach -json ${jobFile()}`,
  "job start": async (stage) => {
    const id = await registerJob(stage);
    await stage.steppe.ok(`job stop -detach ${id}`);
    return `-detach ${id}`;
  },
  "job tag apply": async (stage) => `-name=good ${await registerJob(stage)}`,
  "job eval": async (stage) => `-detach ${await job(stage)}`,
  "job runs": (stage) => batchJob(stage, { ParameterizedJob: {} }),
  "job dispatch": async (stage) => `-detach ${await batchJob(stage, { ParameterizedJob: {} })}`,
  "job periodic force": async (stage) => `-detach ${await batchJob(stage, { Periodic: { Spec: "0 0 1 1 *" } })}`,
  "job action": async (stage) => `-i=false -job=${await job(stage)} -group=g -task=t hello`,
  "job rebalance": async (stage) => `-yes ${await job(stage)}`,
  "job scale": async (stage) => `-detach ${await registerJob(stage)} g 0`,
  ...each(["compose ps", "compose releases", "compose logs", "compose restart", "compose down"], project),
  "compose exec": async (stage) => `-i=false ${await project(stage)} t /bin/true`,
  "port-forward": async (stage) => ({ words: `${await job(stage)} absent`, refusal: "no such port" }),
  "registry logout": () => "registry.example.com",
  "alloc exec": async (stage) => `-i=false ${await allocation(stage)} /bin/true`,
  "deployment status": (stage) => first(stage, "job deployments"),
  "deployment unblock": async (stage) => ({ words: await canary(stage), refusal: "blocked" }),
  "eval status": (stage) => first(stage, "eval list -job"),
  "scaling policy info": (stage) => first(stage, "scaling policy list -job"),
  "service info": (stage) => service(stage).then(() => "web"),
  "service delete": async (stage) => `web ${await service(stage)}`,
  "volume status": async (stage) => (await hostVolume(stage, "create", { name: newName("volume") })).id,
  ...each(["backup list", "backup now", "backup verify", "backup restore"], () => ({
    words: "shop",
    refusal: "not set up",
  })),
  ...each(["backup status", "backup check"], () => ({ words: "", refusal: "not set up" })),
  "volume move": () => ({ words: "shop -node=node-1", refusal: "not set up" }),
  "backup cancel": () => ({ words: "shop", refusal: "nothing is running" }),
  "backup set": async (stage) => ({
    words: `-method=off ${(await hostVolume(stage, "create", { name: newName("volume") })).id}`,
    refusal: "host_volume",
  }),
  "volume create": () => file("volume.json", { type: "host", name: newName("volume") }),
  "volume register": async (stage) =>
    file("volume.json", {
      type: "host",
      name: newName("volume"),
      node_id: await node(stage),
      host_path: process.cwd(),
    }),
  "volume snapshot create": async (stage) => {
    const id = newName("disk");
    await csiVolume(stage, id);
    return `${id} ${newName("snapshot")}`;
  },
  "volume snapshot delete": async (stage) => {
    // The fake plugin names this volume as the source of every snapshot.
    await csiVolume(stage, "data");
    const created = await stage.steppe.json(`volume snapshot create data ${newName("snapshot")}`);
    return `disks ${[created].flat()[0].ID}`;
  },
  "volume snapshot list": () => "-plugin=disks",
  "var put": () => `${newName("variable")} a=1`,
  "var lock": () => `${newName("variable")} true`,
  "node status": node,
  "node meta read": async (stage) => `-node-id=${await node(stage)}`,
  "node eligibility": async (stage) => `-enable ${await node(stage)}`,
  "node config": () => "-servers",
  "node pool delete": (stage) => made(stage, "node pool apply", newName("pool")),
  "monitor export": () => ({ words: "-on-disk", refusal: "log_file" }),
  "server join": () => ({ words: "127.0.0.1:1", refusal: "127.0.0.1:1" }),
  "server force-leave": () => "nobody",
  "operator autopilot set-config": () => "-max-trailing-logs=300",
  "operator scheduler set-config": () => "-memory-oversubscription=true",
  "operator snapshot save": () => `${newName("state")}.snap`,
  "operator root keyring rotate": () => "-now",
};
