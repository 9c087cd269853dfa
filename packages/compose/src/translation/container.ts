// The arguments of the driver `docker`, and the task's resources.
import { isRecord, NS_PER_MS } from "@steppe/shared";
import { GRACE_PERIOD_MAX_MS } from "@steppe/structs";

import type { KeyPath } from "../model/load-project.js";
import { printable, quoted } from "../model/problems.js";
import { imageNameOf } from "./builds.js";
import { type ConstraintInput, durationNs, type Subject, type TaskInput, withoutEmpty } from "./context.js";
import { mayHoldPassword, type Values } from "./values.js";

type Config = Record<string, unknown>;

const MIB = 1024 * 1024;
const RESERVED_MB = 128;
/** The limit of a service without one, where the cluster demands a limit. */
export const DEMANDED_LIMIT_MB = 512;
const MEMORY_MIN_MB = 10;
const DEFAULT_MHZ = 100;
/** Nodes differ, and a reservation is only a share. */
const MHZ_PER_CPU = 1000;
/** The default of the nodes' `allow_caps`. */
const ALLOWED_CAPABILITIES =
  /^(CAP_)?(AUDIT_WRITE|CHOWN|DAC_OVERRIDE|FOWNER|FSETID|KILL|MKNOD|NET_BIND_SERVICE|SET(FCAP|GID|PCAP|UID)|SYS_CHROOT)$/i;
const HARMLESS_OPTION = /^(no-new-privileges([:=]true)?|apparmor[:=](?!unconfined$).+)$/;
/** The short flags with which the clients of databases and HTTP take a password. */
const PASSWORD_FLAG = /(^|\s)-[pPauw]/;

/**
 * A command stays readable in the job only if nothing suggests that it holds a password. The decision must not depend
 * on other services, or their changes would replace this one.
 */
export function commandWords(subject: Subject, path: KeyPath, words: readonly string[], values: Values): string[] {
  const line = words.join(" ");
  const isPrivate =
    subject.isInterpolated(path) ||
    mayHoldPassword(line) ||
    PASSWORD_FLAG.test(line) ||
    Object.entries(subject.service.environment ?? {}).some(
      ([key, value]) => value && mayHoldPassword(key) && line.includes(value),
    );
  return words.map((word, index) => values[isPrivate ? "hide" : "literal"](`${path[0]}.${index}`, word));
}

/** The labels of the container. Those that are plain are written in the job. */
export function labelsOf(subject: Subject, values: Values): { key: string; value: string; isPlain: boolean }[] {
  const { labels, deploy } = subject.service;
  return sorted({ ...deploy?.labels, ...labels }).map(([key, text]) => {
    const path = labels && key in labels ? ["labels", key] : ["deploy", "labels", key];
    const isPlain = !subject.isInterpolated(path) && !mayHoldPassword(`${key} ${text}`);
    const value = values[isPlain ? "literal" : "hide"](`labels.${key}`, text);
    return { key: values.literal("labels", key), value, isPlain };
  });
}

const sorted = <T>(map: Record<string, T> = {}): [string, T][] =>
  Object.entries(map).sort(([a], [b]) => (a < b ? -1 : 1));

export function hiddenMap(
  name: string,
  map: Record<string, string | null> | undefined,
  values: Values,
): Record<string, string> {
  return Object.fromEntries(
    sorted(map).flatMap(([key, text]) =>
      key === "" || text === null ? [] : [[values.literal(name, key), values.hide(`${name}.${key}`, text)]],
    ),
  );
}

/** All of a task but its mounts, its labels and its `secret` blocks. */
export function containerTask(subject: Subject, values: Values): TaskInput & { Config: Config } {
  const { service } = subject;
  const { entrypoint, command, logging } = service;
  const text = (key: "working_dir" | "user"): string => values.literal(key, service[key] ?? "");
  const { Resources, limits } = resourcesOf(subject);
  const Config = withoutEmpty<Config>({
    image: values.literal("image", imageNameOf(subject.context.project, subject.name)),
    force_pull: (service.pull_policy === "always" && !subject.image) || undefined,
    // One empty word is how an engine is told to drop the image's entrypoint.
    entrypoint: entrypoint?.length === 0 ? [""] : commandWords(subject, ["entrypoint"], entrypoint ?? [], values),
    args: commandWords(subject, ["command"], command ?? [], values),
    work_dir: text("working_dir"),
    init: service.init,
    tty: service.tty,
    interactive: service.stdin_open,
    readonly_rootfs: service.read_only,
    extra_hosts: service.extra_hosts?.map((entry) =>
      entry.replace("=", ":").replace(/:host-gateway$/, () => ":${attr.unique.network.ip-address}"),
    ),
    group_add: service.group_add,
    sysctl: service.sysctls,
    storage_opt: service.storage_opt,
    ulimit: Object.fromEntries(
      sorted(service.ulimits).map(([name, limit]) => [
        name,
        typeof limit === "number" ? String(limit) : `${limit.soft ?? 0}:${limit.hard ?? 0}`,
      ]),
    ),
    logging:
      logging?.driver === "none"
        ? undefined
        : withoutEmpty<Config>({ type: logging?.driver, config: hiddenMap("logging", logging?.options, values) }),
    // The node runs the check, so the engine need not run it too.
    healthchecks: { disable: true },
    ...limits,
    ...rightsOf(subject),
  });
  const KillTimeout = gracePeriodNs(subject);
  if (KillTimeout > GRACE_PERIOD_MAX_MS * NS_PER_MS)
    subject.warn(["stop_grace_period"], "more than an hour to stop needs `max_kill_timeout` on the node.");
  return {
    Name: subject.taskName,
    Driver: "docker",
    ...withoutEmpty<TaskInput>({
      User: text("user"),
      Env: hiddenMap("environment", service.environment, values),
      Resources,
      KillTimeout,
      KillSignal: service.stop_signal?.toUpperCase().replace(/^(?!SIG|\d)/, "SIG"),
      LogConfig: logging?.driver === "none" ? { Disabled: true } : undefined,
      PreStop: preStopOf(subject, values),
    }),
    Config,
  };
}

export const gracePeriodNs = ({ service }: Subject): number => durationNs(service.stop_grace_period, 10);

function preStopOf(subject: Subject, values: Values): TaskInput["PreStop"] {
  const [hook, ...others] = (subject.service.pre_stop ?? []) as unknown[];
  if (others.length > 0) subject.refuse(["pre_stop", 1], "`pre_stop` can have one command. Join them with `sh -c`.");
  const words = isRecord(hook) ? (hook["command"] as string[] | null) : null;
  const [Command, ...Args] = commandWords(subject, ["pre_stop"], words ?? [], values);
  return Command ? { Command, Args } : undefined;
}

function resourcesOf(subject: Subject): { Resources: NonNullable<TaskInput["Resources"]>; limits: Config } {
  const { service, context } = subject;
  const { limits, reservations } = service.deploy?.resources ?? {};
  const positive = (value: number | string | undefined): number | undefined =>
    Number(value) > 0 ? Number(value) : undefined;
  const megabytes = (bytes: string | undefined): number | undefined =>
    positive(bytes) && Math.max(MEMORY_MIN_MB, Math.ceil(Number(bytes) / MIB));
  const limitMB = megabytes(limits?.memory ?? service.mem_limit);
  const reservedMB = megabytes(reservations?.memory ?? service.mem_reservation);
  let MemoryMB = Math.min(reservedMB ?? limitMB ?? RESERVED_MB, limitMB ?? Infinity);
  let hardMB: number | undefined = limitMB ?? -1;
  if (!context.target.allowsUnlimitedMemory) {
    // What the task can use is what it reserves, so that a quota counts it.
    [MemoryMB, hardMB] = [limitMB ?? Math.max(reservedMB ?? 0, DEMANDED_LIMIT_MB), undefined];
    if (!limitMB) subject.warn([], `the cluster demands a memory limit, so it gets ${MemoryMB} MB. Set \`mem_limit\`.`);
  }
  const requests = [...(service.gpus ?? []), ...(reservations?.devices ?? [])];
  if (requests.some(({ count }) => count === -1)) subject.warn(["gpus"], "gets one GPU. For more, give a `count`.");
  if ((service.oom_score_adj ?? 0) < 0) subject.warn(["oom_score_adj"], "a negative `oom_score_adj` has no effect.");
  const MHz = reservations?.cpus
    ? reservations.cpus * MHZ_PER_CPU
    : (DEFAULT_MHZ * (service.cpu_shares ?? 1024)) / 1024;
  return {
    Resources: withoutEmpty<NonNullable<TaskInput["Resources"]>>({
      CPU: Math.max(1, Math.round(MHz)),
      MemoryMB,
      Devices: requests.map(({ count, device_ids: ids }) => ({
        Name: "nvidia/gpu",
        Count: ids?.length ?? positive(count) ?? 1,
      })),
    }),
    limits: {
      memory_hard_limit: hardMB === MemoryMB ? undefined : hardMB,
      cpus: positive(limits?.cpus ?? service.cpus ?? (service.cpu_quota ?? 0) / (service.cpu_period ?? 100_000)),
      cpu_cfs_period: service.cpu_period,
      cpuset_cpus: service.cpuset,
      pids_limit: positive(limits?.pids ?? service.pids_limit),
      shm_size: positive(service.shm_size),
      oom_score_adj: positive(service.oom_score_adj),
    },
  };
}

/** The keys that need `allow_privileged` on the node, whatever else it allows. */
function privilegedKeys({ service }: Subject): string[] {
  const needs = {
    privileged: service.privileged,
    devices: service.devices,
    security_opt: service.security_opt?.some((option) => !HARMLESS_OPTION.test(option)),
    cgroup: service.cgroup === "host",
  };
  return Object.entries(needs).flatMap(([key, isUsed]) => (isUsed ? [key] : []));
}

function rightsOf(subject: Subject): Config {
  const { service } = subject;
  const needs = (key: string, setting: string): void =>
    subject.warn([key], `\`${key}\` needs ${setting} in the node's \`plugin "docker"\`.`);
  for (const key of privilegedKeys(subject)) needs(key, "`allow_privileged = true`");
  const capabilities = (service.cap_add ?? []).filter((name) => !ALLOWED_CAPABILITIES.test(name));
  if (capabilities.length > 0) needs("cap_add", `${printable(capabilities.join(", "))} in \`allow_caps\``);
  if (service.runtime && !["runc", "nvidia"].includes(service.runtime))
    needs("runtime", `${quoted(service.runtime)} in \`allow_runtimes\``);
  for (const key of ["pid", "ipc", "uts", "userns_mode"] as const) {
    if (service[key] === "host") needs(key, "`allow_privileged = true` or `allowed_modes`");
    else if (/^(service|container):/.test(service[key] ?? ""))
      subject.refuse([key], `\`${key}\` cannot be shared with another container. Remove it.`);
  }
  return {
    privileged: service.privileged,
    cap_add: service.cap_add,
    cap_drop: service.cap_drop,
    security_opt: service.security_opt,
    devices: service.devices?.map(({ source, target, permissions }) =>
      withoutEmpty<Config>({ host_path: source, container_path: target, cgroup_permissions: permissions }),
    ),
    pid_mode: service.pid,
    ipc_mode: service.ipc,
    uts_mode: service.uts,
    userns_mode: service.userns_mode,
    cgroupns: service.cgroup,
    runtime: service.runtime,
  };
}

export const equals = (attribute: string, RTarget: string, Operand = "="): ConstraintInput => ({
  LTarget: `\${${attribute}}`,
  RTarget,
  Operand,
});

const SWARM_ATTRIBUTES: Readonly<Record<string, string>> = {
  "node.id": "node.unique.id",
  "node.hostname": "attr.unique.hostname",
  "node.platform.os": "attr.kernel.name",
  "node.platform.arch": "attr.kernel.arch",
};

/** Keeps the service off the nodes that would refuse it, and follows `platform` and `deploy.placement`. */
export function constraintsOf(subject: Subject): ConstraintInput[] {
  const { platform = "", deploy } = subject.service;
  const constraints: ConstraintInput[] = [];
  if (privilegedKeys(subject).length > 0) constraints.push(equals("attr.driver.docker.privileged.enabled", "true"));
  const [, architecture] = platform.replace("x86_64", "amd64").replace("aarch64", "arm64").split("/");
  if (architecture) constraints.push(equals("attr.cpu.arch", architecture));
  for (const [index, text] of (deploy?.placement.constraints ?? []).entries()) {
    const [name = "", operator, value = ""] = text.split(/(==|!=)/).map((part) => part.trim());
    const label = /^node\.labels\.([\w.-]+)$/.exec(name)?.[1];
    const attribute = label ? `meta.${label}` : Object.hasOwn(SWARM_ATTRIBUTES, name) && SWARM_ATTRIBUTES[name];
    if (attribute && value) constraints.push(equals(attribute, value, operator === "==" ? "=" : "!="));
    else subject.warn(["deploy", "placement", "constraints", index], `the constraint ${quoted(text)} has no effect.`);
  }
  const perNode = deploy?.placement.max_replicas_per_node;
  if (perNode) constraints.push(equals("node.unique.id", String(perNode), "distinct_property"));
  return constraints;
}
