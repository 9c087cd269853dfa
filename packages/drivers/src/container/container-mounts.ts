import * as path from "node:path";

import { isWithin, resolveInside } from "@steppe/linux";
import { TMPFS_OPTION } from "@steppe/structs";

import { ConfigReader } from "../config/config-reader.js";
import type { TaskConfig } from "../contract/driver.js";
import { errors } from "../contract/errors.js";
import type { ContainerRules } from "./container-rules.js";
import { hostsFile } from "../contract/hosts-file.js";

const MOUNT_TYPES = ["volume", "bind", "tmpfs"];
const PROPAGATION = { "host-to-task": "rslave", bidirectional: "rshared" } as const;

/**
 * Builds the binds for the allocation's directories, the group's volumes, and `volumes = ["SOURCE:TARGET[:OPTIONS]"]`.
 * A source is a path below the task's directory or, if the node allows it, any path or volume name. `joined`: the
 * container uses the group's network, and so gets its resolv.conf and a hosts file. A mount of the job takes the place
 * of any of these, and of the allocation's directories.
 */
export function binds(reader: ConfigReader, task: TaskConfig, rules: ContainerRules, joined: boolean): string[] {
  const { shared, local, secrets } = task.directories;
  const bind = (source: string, target: string, ...options: (string | false | undefined)[]): string =>
    [source, target, options.filter(Boolean).join(",")].filter(Boolean).join(":");
  const label = rules.selinuxLabel;
  const targets = mountTargets(reader, task);
  const lacks = (target: string): boolean => !targets.includes(target);
  const own = Object.entries({ "/alloc": shared, "/local": local, "/secrets": secrets })
    .filter(([target]) => lacks(target))
    .map(([target, source]) => bind(source, target, label));
  if (joined && lacks("/etc/resolv.conf"))
    own.push(bind(task.network?.resolverFile ?? "", "/etc/resolv.conf", task.dns && "ro", label));
  if (joined && lacks("/etc/hosts")) own.push(bind(hostsFile(task), "/etc/hosts", label));
  for (const { hostPath, taskPath, readOnly, propagation, selinuxLabel } of task.mounts.filter(
    (each) => !each.isDevice,
  ))
    own.push(bind(hostPath, taskPath, readOnly && "ro", propagation && PROPAGATION[propagation], selinuxLabel));
  const driver = reader.string("volume_driver");
  if (driver !== "") assertVolumes(rules, `volumes of driver ${driver}`);
  for (const volume of reader.strings("volumes")) {
    const [source = "", target = "", ...options] = volume.split(":");
    if (target === "") throw errors.badConfig({ field: "volumes", expected: '"SOURCE:TARGET" texts' });
    const relative = !path.isAbsolute(source) && driver === "";
    const flags = options.flatMap((text) => text.split(","));
    // Podman's options with a value, such as `upperdir=`, name directories of the node.
    if (flags.some((flag) => flag.includes("="))) assertVolumes(rules, `mounts with the options ${flags.join(",")}`);
    const needsLabel = relative && !flags.some((flag) => flag.toLowerCase() === "z");
    own.push(bind(sourcePath(source, task, rules, relative), target, ...flags, needsLabel && label));
  }
  for (const mount of volumeMounts(reader).filter(hasNoCopy)) {
    volumeOptions(mount, rules);
    own.push(bind(mount.string("source"), mount.string("target"), "nocopy", mount.boolean("readonly") && "ro"));
  }
  return own;
}

export function mountTargets(reader: ConfigReader, task: TaskConfig): string[] {
  return [
    ...task.mounts.map(({ taskPath }) => taskPath),
    ...reader.strings("volumes").map((volume) => volume.split(":")[1] ?? ""),
    ...mountBlocks(reader).map((mount) => mount.string("target")),
    ...reader.strings("tmpfs").map((entry) => entry.split(":")[0] ?? ""),
  ].map((target) => path.resolve("/", target));
}

/** Builds the engine's `Tmpfs` from `tmpfs = ["TARGET[:OPTIONS]"]`. @throws `badConfig` */
export function temporaryMounts(reader: ConfigReader, isPodman: boolean): Record<string, string> {
  const entries = reader.strings("tmpfs").map((entry) => {
    const [, target = "", written = ""] = /^([^:]*):?(.*)$/s.exec(entry) ?? [];
    const options = written.split(",").filter(Boolean);
    const unknown = options.find((option) => !TMPFS_OPTION.test(option));
    if (unknown !== undefined)
      throw errors.badConfig({ field: "tmpfs", expected: `"TARGET:OPTIONS" texts, without the option ${unknown}` });
    // Podman refuses an owner. With `U` it gives the directory to the container's user.
    const usable = options.map((option) => (isPodman && /^[ug]id=/.test(option) ? "U" : option));
    return [target, [...new Set(usable)].join()] as const;
  });
  return Object.fromEntries(entries);
}

/** The paths on this machine that a container's `config` mounts. Empty if it is invalid, which its start reports. */
export function boundPaths(config: TaskConfig["config"], taskDirectory: string): string[] {
  const reader = new ConfigReader(config);
  try {
    const bindMounts = mountBlocks(reader).filter((mount) => typeOf(mount) === "bind");
    return [
      ...reader.strings("volumes").map((volume) => volume.split(":")[0] ?? ""),
      ...bindMounts.map((mount) => mount.string("source")),
    ].map((source) => path.resolve(taskDirectory, source));
  } catch {
    return [];
  }
}

const mountBlocks = (reader: ConfigReader): ConfigReader[] => [...reader.blocks("mount"), ...reader.blocks("mounts")];

const typeOf = (mount: ConfigReader): string => mount.string("type") || "volume";

export const volumeMounts = (reader: ConfigReader): ConfigReader[] =>
  mountBlocks(reader).filter((mount) => typeOf(mount) === "volume");

/** Such mounts are sent as binds, because Podman honours `nocopy` only in binds. */
const hasNoCopy = (mount: ConfigReader): boolean =>
  mount.string("source") !== "" && mount.blocks("volume_options").some((options) => options.boolean("no_copy"));

function sourcePath(source: string, { directories }: TaskConfig, rules: ContainerRules, relative: boolean): string {
  if (!relative) {
    assertVolumes(rules, `mounts of the node's ${source}`);
    return source;
  }
  const resolved = path.resolve(directories.task, source);
  if (resolved === directories.shared) return resolved;
  if (isWithin(directories.shared, resolved)) {
    // A running task of the group could replace this path with a symlink before the engine mounts it.
    assertVolumes(rules, `mounts of ${source}, which other tasks can change,`);
    return resolved;
  }
  // An earlier run of the task may have left a symlink there, which the engine would follow.
  return resolveInside(directories.task, source);
}

/** @throws `notAllowed` */
export function assertVolumes(rules: ContainerRules, what: string): void {
  if (!rules.volumes) throw errors.notAllowed({ what, option: "volumes.enabled" });
}

export function mounts(reader: ConfigReader, task: TaskConfig, rules: ContainerRules): object[] {
  const blocks = mountBlocks(reader).filter((mount) => typeOf(mount) !== "volume" || !hasNoCopy(mount));
  return blocks.map((mount) => {
    const type = typeOf(mount);
    if (!MOUNT_TYPES.includes(type))
      throw errors.badConfig({ field: "mount.type", expected: MOUNT_TYPES.join(" or ") });
    const source = mount.string("source");
    return {
      Type: type,
      Target: mount.string("target"),
      ReadOnly: mount.boolean("readonly"),
      ...(type === "bind" && {
        Source: sourcePath(source, task, rules, !path.isAbsolute(source)),
        ...bindOptions(mount),
      }),
      ...(type === "volume" && { ...(source !== "" && { Source: source }), ...volumeOptions(mount, rules) }),
      ...(type === "tmpfs" && tmpfsOptions(mount)),
    };
  });
}

function bindOptions(mount: ConfigReader): object {
  const propagation = mount.blocks("bind_options")[0]?.string("propagation");
  return propagation ? { BindOptions: { Propagation: propagation } } : {};
}

function tmpfsOptions(mount: ConfigReader): object {
  const [options] = mount.blocks("tmpfs_options");
  if (options === undefined) return {};
  const [size, mode] = [options.number("size"), options.number("mode")];
  return { TmpfsOptions: { ...(size > 0 && { SizeBytes: size }), ...(mode > 0 && { Mode: mode }) } };
}

/** Volumes need `volumes.enabled`, because a volume driver's options can name any directory of the node. */
function volumeOptions(mount: ConfigReader, rules: ContainerRules): object {
  const source = mount.string("source");
  const [options] = mount.blocks("volume_options");
  const [driver] = options?.blocks("driver_config") ?? [];
  if (source !== "" || driver) assertVolumes(rules, `mounts of volumes (${source || driver?.string("name")})`);
  if (options === undefined) return {};
  return {
    VolumeOptions: {
      NoCopy: options.boolean("no_copy"),
      Labels: options.map("labels"),
      ...(driver && { DriverConfig: { Name: driver.string("name") || "local", Options: driver.map("options") } }),
    },
  };
}
