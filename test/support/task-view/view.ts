// Runs the probe as a job, and reads what it saw. Values that belong to one run are replaced by their names.
import { hostname } from "node:os";

import type { Allocation } from "@steppe/structs";

import { block, NO_ATTEMPTS } from "../node-agent/machine.js";
import type { Target } from "../peers/target.js";
import { until } from "../until.js";
import { BRIDGES, type Site } from "./site.js";

export type View = Readonly<Record<string, string>>;

interface Setting {
  readonly network?: object;
  readonly dns?: boolean;
  /** The drivers that can run it. All by default. */
  readonly drivers?: readonly string[];
  readonly config?: object;
  readonly task?: object;
  readonly resources?: object;
}

const PODMAN_NETWORK = { prefix: "10.88.0" };
/** A `raw_exec` task inherits these from its agent, and the tests start the two agents with different ones. */
const OF_AGENT = [...Object.keys(process.env), "TEST_BOOT_ID", "CHECKPOINT_DISABLE"].map((name) => `env.${name}`);
const CONTAINERS = ["docker", "podman"];
const EXTRA_HOSTS = { extra_hosts: ["db.example:192.0.2.7", "six.example:2001:db8::7"] };

export const SETTINGS: Readonly<Record<string, Setting>> = {
  // A container is then in its engine's default network.
  host: {},
  "host-dns": { dns: true },
  bridge: { network: { mode: "bridge" } },
  "bridge-named": { network: { mode: "bridge", hostname: "mq-${NOMAD_ALLOC_INDEX}" }, dns: true },
  none: { network: { mode: "none" } },
  cni: { network: { mode: "cni/own" } },
  user: { task: { user: "nobody" }, resources: { cores: 1 } },
  "engine-host": { drivers: CONTAINERS, config: { network_mode: "host", ...EXTRA_HOSTS } },
  "engine-named": { drivers: CONTAINERS, config: { hostname: "own", ...EXTRA_HOSTS } },
  "bridge-extra": { drivers: CONTAINERS, network: { mode: "bridge" }, config: EXTRA_HOSTS },
  "bridge-own-dns": { drivers: ["docker"], network: { mode: "bridge" }, config: { dns_servers: ["127.0.0.202"] } },
};

export const settingsOf = (driver: string): string[] =>
  Object.keys(SETTINGS).filter((name) => SETTINGS[name]?.drivers?.includes(driver) ?? true);

/** Each is tried as the destination of an artifact and of a template. */
const DESTINATIONS = {
  relative: "local/a",
  absolute: "/local/b",
  top: ".",
  "task-dir": "${NOMAD_TASK_DIR}/c",
  "secrets-dir": "${NOMAD_SECRETS_DIR}",
  "alloc-dir": "${NOMAD_ALLOC_DIR}/data",
  up: "../alloc/data",
  alloc: "alloc/tmp",
  "absolute-alloc": "/alloc/tmp",
};

const PROBE = ["/bin/busybox", "sh", "${NOMAD_TASK_DIR}/probe.sh"];

function configOf(site: Site, driver: string): object {
  const [command, ...args] = PROBE;
  if (driver === "java") return { class: "Probe", class_path: "${NOMAD_TASK_DIR}", args: PROBE };
  return { command, args, ...(CONTAINERS.includes(driver) && { image: site.images.app }) };
}

function jobFile(site: Site, driver: string, { network = {}, dns, config, task, resources }: Setting): string {
  const artifact = (name: string, fields = {}) => block("artifact", { source: `${site.artifacts}/${name}`, ...fields });
  const placed = Object.entries(DESTINATIONS).flatMap(([name, destination]) => [
    artifact(`placed-artifact-${name}`, { destination }),
    block("template", { data: name, destination: `${destination}/placed-template-${name}` }),
  ]);
  const mount = driver === "raw_exec" ? "" : block("volume_mount", { volume: "shared", destination: "/volume" });
  const inTask = [
    block("config", { ...configOf(site, driver), ...config }),
    block("resources", { memory: 200, ...(resources ?? { cpu: 300 }) }),
    `env = ${JSON.stringify({ PLAIN: "text", "with-dash": "${NOMAD_TASK_DIR}", "with.dot": "a", "9 odd/name": "b" })}\n`,
    block("template", { data: "from/template=text", destination: "local/env", env: true }),
    block("meta", { "my-key": "${node.datacenter}" }),
    artifact("probe.sh"),
    artifact("Probe.class"),
    ...placed,
    mount,
  ];
  const ports = "mode" in network && network.mode === "none" ? "" : block('port "my-http"', { to: 8080 });
  const servers = dns
    ? block("dns", { servers: ["127.0.0.201"], searches: ["example.com"], options: ["ndots:2"] })
    : "";
  return [
    block("network", network, ports + servers),
    block('volume "shared"', { type: "host", source: "shared" }),
    block('task "t"', { driver, ...task }, inTask.join("")),
  ].join("");
}

/** Runs a batch job whose one group is `group`, until its allocation has ended. */
export async function runToEnd(target: Target, id: string, group: string): Promise<Allocation> {
  const once = NO_ATTEMPTS + block("reschedule", { attempts: 0, unlimited: false });
  const JobHCL = block(`job "${id}"`, { type: "batch" }, block('group "g"', {}, once + group));
  await target.json("PUT /v1/jobs", { Job: await target.json("PUT /v1/jobs/parse", { JobHCL, Canonicalize: true }) });
  const { ID } = await until(async () => {
    const all = await target.json<Allocation[]>(`GET /v1/job/${id}/allocations`);
    return all.find(({ ClientStatus }) => ["complete", "failed"].includes(ClientStatus));
  }, `the end of ${id}`);
  return await target.json<Allocation>(`GET /v1/allocation/${ID}`);
}

/** A task that fails has only the cell `failure`. */
export async function probe(site: Site, target: Target, driver: string, setting: string): Promise<View> {
  const allocation = await runToEnd(target, `${driver}-${setting}`, jobFile(site, driver, SETTINGS[setting] ?? {}));
  const events = allocation.TaskStates?.["t"]?.Events?.map(({ DisplayMessage }) => DisplayMessage);
  if (allocation.ClientStatus === "failed") return { failure: events?.slice(-3).join("; ") || "no event" };
  const response = await target.request(`GET /v1/client/fs/cat/${allocation.ID}?path=alloc/data/view`);
  const lines = withNames(await response.text(), allocation).split("\n");
  const cells = lines.flatMap((line) => (line.includes("=") ? [line.split(/=(.*)/s).slice(0, 2)] : []));
  return Object.fromEntries(cells.filter(([name]) => driver !== "raw_exec" || !OF_AGENT.includes(name))) as View;
}

function withNames(text: string, { ID, JobID, AllocatedResources }: Allocation): string {
  const port = AllocatedResources.Shared.Ports?.[0]?.Value;
  let named = text
    .replace(new RegExp(`/[^\\s=:]*/alloc/${ID}`, "g"), "ALLOC_ROOT")
    .replaceAll(ID, "ALLOC_ID")
    .replace(new RegExp(`(?<=[=:])${port}$`, "gm"), "HOST_PORT")
    .replace(/\b(?=\d*[a-f]|\d{12}\b)[0-9a-f]{12}\b/g, "CONTAINER_ID")
    .replaceAll(ID.slice(0, 8), "SHORT_ID")
    .replaceAll(`=${JobID}`, "=JOB_ID")
    .replace(new RegExp(`(?<=[= ]|^hosts\\.)${hostname()}(?=$|[; =])`, "gm"), "NODE_NAME");
  for (const [name, { prefix }] of [...Object.entries(BRIDGES), ["engine", PODMAN_NETWORK] as const])
    named = named.replace(
      new RegExp(`${prefix}\\.(\\d+)`, "g"),
      (_, last) => `${name}.${last === "1" ? "gateway" : "address"}`,
    );
  return named;
}
