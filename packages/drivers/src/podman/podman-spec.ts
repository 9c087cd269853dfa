import { ConfigReader } from "../config/config-reader.js";
import { assertVolumes } from "../container/container-mounts.js";
import type { ContainerRules } from "../container/container-rules.js";
import { type ContainerSpec, containerSpec } from "../container/container-spec.js";
import { containerName } from "../container/containers.js";
import { groupHostname } from "../container/hosts-file.js";
import type { TaskConfig } from "../contract/driver.js";
import { errors } from "../contract/errors.js";
import { AS_FOR_DOCKER } from "./podman-fields.js";

/** The path at which Podman mounts its own init. */
const INIT = "/run/podman-init";
const UNITS = "bkmgt";

/**
 * The body of "Create a container" for a podman task. The task's fields are translated to those of the docker driver,
 * so that one piece of code enforces the node's rules for both. @throws `badConfig`, `notAllowed`
 */
export function podmanSpec(task: TaskConfig, rules: ContainerRules, owner: string): ContainerSpec {
  const reader = new ConfigReader(task.config);
  const { network } = task;
  const translated = new ConfigReader(dockerConfig(reader, task));
  // Podman joins a namespace by its file, so it needs no pause container.
  const spec = containerSpec("", translated, task, rules, owner, network && `ns:${network.file}`);
  const joinsGroup = network !== undefined && reader.string("network_mode") === "";
  const sharedIpc = otherTask(reader.string("ipc_mode"), task);
  const init = initPath(reader);
  if (init !== "") assertVolumes(rules, `mounts of the node's ${init}`);
  return {
    ...spec,
    ...(joinsGroup && { Hostname: reader.string("hostname") || groupHostname(task) }),
    HostConfig: {
      ...spec.HostConfig,
      ...memoryLimits(reader),
      ...swapLimit(reader, task, rules),
      Tmpfs: Object.fromEntries(reader.strings("tmpfs").map(splitTmpfs)),
      ...(sharedIpc !== undefined && { IpcMode: sharedIpc }),
      ...(init !== "" && { Init: false, Binds: [...spec.HostConfig.Binds, `${init}:${INIT}:ro`] }),
    },
  };
}

export const initPath = (reader: ConfigReader): string => (reader.boolean("init") ? reader.string("init_path") : "");

/** Puts the program of `init_path` before the container's command. The API has no field for it. */
export function withOwnInit(spec: ContainerSpec, image: Pick<ContainerSpec, "Entrypoint" | "Cmd">): ContainerSpec {
  // An entrypoint of the task discards the image's command.
  const imageCommand = spec.Entrypoint ? [] : (image.Cmd ?? []);
  const command = spec.Cmd ?? imageCommand;
  return { ...spec, Entrypoint: [INIT, "--", ...(spec.Entrypoint ?? image.Entrypoint ?? [])], Cmd: command };
}

function dockerConfig(reader: ConfigReader, task: TaskConfig): Record<string, unknown> {
  const [network, ipc, profile] = ["network_mode", "ipc_mode", "apparmor_profile"].map((name) => reader.string(name));
  const [logging] = reader.blocks("logging");
  return {
    ...Object.fromEntries(Object.keys(AS_FOR_DOCKER).map((name) => [name, reader.values[name]])),
    entrypoint: reader.stringOrList("entrypoint"),
    work_dir: reader.string("working_dir"),
    network_mode: otherTask(network, task) ?? network,
    ipc_mode: otherTask(ipc, task) === undefined ? ipc : "",
    userns_mode: reader.string("userns"),
    devices: reader.strings("devices").map(splitDevice),
    shm_size: bytes(reader, "shm_size"),
    security_opt: [
      ...reader.strings("security_opt"),
      ...(profile ? [`apparmor=${profile}`] : []),
      ...reader.strings("selinux_opts").map((option) => `label=${option}`),
    ],
    logging: logging && { type: logDriver(logging.string("driver")), config: logging.map("options") },
  };
}

/** Translates `task:NAME` to the container of that task. Undefined for other modes. */
function otherTask(mode = "", { allocationId }: TaskConfig): string | undefined {
  if (!mode.startsWith("task:")) return undefined;
  return `container:${containerName({ taskName: mode.slice("task:".length), allocationId })}`;
}

/** The engine's name for a `logging.driver`. @throws `badConfig` */
export function logDriver(name: string): string {
  if (name === "" || name === "nomad") return "json-file";
  if (name !== "journald") throw errors.badConfig({ field: "logging.driver", expected: "nomad or journald" });
  return name;
}

function splitDevice(text: string): Record<string, string | undefined> {
  const [host = "", ...rest] = text.split(":");
  const permissions = /^[rwm]{1,3}$/.test(rest.at(-1) ?? "") ? rest.pop() : undefined;
  if (host === "" || rest.length > 1)
    throw errors.badConfig({ field: "devices", expected: 'strings of the form "HOST[:CONTAINER][:rwm]"' });
  return { host_path: host, container_path: rest[0], cgroup_permissions: permissions };
}

function splitTmpfs(text: string): [path: string, options: string] {
  const [path = "", ...options] = text.split(":");
  if (!path.startsWith("/")) throw errors.badConfig({ field: "tmpfs", expected: "absolute paths" });
  return [path, options.join(":")];
}

function memoryLimits(reader: ConfigReader): Record<string, number> {
  const reservation = bytes(reader, "memory_reservation");
  const swappiness = reader.number("memory_swappiness");
  if (!Number.isInteger(swappiness) || swappiness < 0 || swappiness > 100)
    throw errors.badConfig({ field: "memory_swappiness", expected: "a whole number from 0 to 100" });
  return {
    ...(reservation > 0 && { MemoryReservation: reservation }),
    ...(swappiness > 0 && { MemorySwappiness: swappiness }),
  };
}

/**
 * Neither the scheduler nor a quota counts swap, so by default a task gets at most as much swap as memory, which is
 * Podman's own default. A task that asks for more still starts, because swap is never guaranteed.
 */
function swapLimit(
  reader: ConfigReader,
  { resources, notify }: TaskConfig,
  rules: ContainerRules,
): { MemorySwap?: number } {
  const wantsUnlimited = reader.string("memory_swap") === "-1";
  const wantedBytes = wantsUnlimited ? 0 : bytes(reader, "memory_swap");
  if (!wantsUnlimited && wantedBytes === 0) return {};
  const allowedMB = 2 * Math.max(resources.memoryMB, resources.memoryMaxMB);
  const allowedBytes = allowedMB * 1024 * 1024;
  if (rules.privileged || rules.unlimitedSwap) return { MemorySwap: wantsUnlimited ? -1 : wantedBytes };
  if (!wantsUnlimited && wantedBytes <= allowedBytes) return { MemorySwap: wantedBytes };
  notify(
    `memory_swap is lowered to ${allowedMB} MB, twice the task's memory: for more, set allow_unlimited_swap on the node`,
  );
  return { MemorySwap: allowedBytes };
}

/** Reads a size such as `100m`, in which a number without a unit means bytes. 0 if the field is missing. */
function bytes(reader: ConfigReader, field: string): number {
  const text = reader.string(field).trim().toLowerCase();
  if (text === "") return 0;
  const [, amount, unit = "b"] = /^(\d{1,15}(?:\.\d+)?) ?(?:b|([kmgt])(?:i?b)?)?$/.exec(text) ?? [];
  if (amount === undefined) throw errors.badConfig({ field, expected: 'a size such as "512m"' });
  return Math.round(Number(amount) * 1024 ** UNITS.indexOf(unit));
}
