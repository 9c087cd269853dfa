// Sorts a service's mounts into host volumes, copies of files, and mounts that the container engine makes.
import { extname, posix, relative, sep } from "node:path";

import { isStoredImage, SCRATCH_DIRECTORY, TMPFS_OPTION, type VolumeBackup } from "@steppe/structs";

import type { KeyPath } from "../model/load-project.js";
import { printable, quoted } from "../model/problems.js";
import type { Mount, Texts, Volume } from "../model/project.js";
import { backupOf } from "./backup.js";
import { type AnonymousVolume, type Context, safeName, type Subject, withoutEmpty } from "./context.js";
import { databaseDirectory } from "./databases.js";
import { declaredFiles, type FileCopy } from "./file-copies.js";
import { type LocalPath, type LocalTree, looksLikeCode, looksLikeData, readLocalPath } from "./local-files.js";

export interface VolumeUse {
  /** The host volume's name. */
  readonly name: string;
  readonly target: string;
  readonly readOnly: boolean;
  readonly isExternal: boolean;
  /** Whether an empty volume gets the image's files. */
  readonly copies: boolean;
  readonly selinux: string | undefined;
  readonly backup: VolumeBackup | undefined;
}

export interface Mounts {
  readonly volumes: VolumeUse[];
  /** The one of `volumes` that the file does not ask for, because it is for the data of a database. */
  impliedVolume?: string | undefined;
  readonly copies: FileCopy[];
  /** Where Compose keeps what the service writes, and a release here does not. */
  readonly unkept: { readonly target: string; readonly isCopy: boolean }[];
  /** Paths of the node, as `SOURCE:TARGET:OPTIONS`. The engine creates a missing source, as it does for Compose. */
  readonly binds: string[];
  /** Directories in memory with options that a `mount` block lacks, as `TARGET:OPTIONS`. */
  readonly tmpfs: string[];
  /** `mount` blocks of the driver. */
  readonly blocks: { driver?: { name: string; options: Texts }; [field: string]: unknown }[];
  /** Whether it has paths of the node or volumes of the engine, which need a setting there. */
  usesNode: boolean;
  /** Whether it writes to one of those. */
  writesToNode: boolean;
}

const VOLUME_NAME_MAX = 90;
/** Most files mount these without `:ro`, although the service only reads them. */
const [START_SCRIPTS, SETTINGS] = [/^\/docker-entrypoint/, /^(\/usr\/local)?\/etc\//];
const NEEDS_VOLUMES = "That needs `volumes { enabled = true }` on the node";

export function mountsOf(subject: Subject, runsOnce: boolean): Mounts {
  const mounts: Mounts = {
    volumes: [],
    copies: declaredFiles(subject),
    unkept: [],
    binds: [],
    tmpfs: [],
    blocks: [],
    usesNode: false,
    writesToNode: false,
  };
  const all = new Map<string, Written>();
  for (const written of [...writtenMounts(subject), ...temporaryMounts(subject)]) {
    const { target } = written.mount;
    if (target.startsWith("/")) all.set(posix.resolve(target), written);
    else subject.refuse(written.path, `the mount's target ${quoted(target)} must be an absolute path.`);
  }
  for (const [target, written] of all) addMount(subject, { ...written, mount: { ...written.mount, target } }, mounts);
  const data = runsOnce ? undefined : databaseDirectory(subject.service);
  if (data !== undefined && !isCovered(data, [...all.keys()])) {
    subject.warn(
      ["image"],
      `nothing is mounted at ${printable(data)}, where the image has its data, so it gets a volume.`,
    );
    addAnonymous(subject, { mount: { type: "volume", target: data }, owner: subject.name, path: ["image"] }, mounts);
    mounts.impliedVolume = mounts.volumes.find(({ target }) => target === data)?.name;
  }
  if (!runsOnce) addImageVolumes(subject, [...all.keys()], mounts);
  const targets = [
    ...all.keys(),
    ...[...mounts.volumes, ...mounts.copies].map(({ target }) => target),
    ...(subject.image?.Volumes ?? []),
  ];
  return {
    ...mounts,
    copies: mounts.copies.map((copy) => (copy.isCode ? withMountPoints(copy, targets, mounts.copies) : copy)),
  };
}

/** An engine cannot create the place for a mount, such as `node_modules`, inside one that is read-only. */
function withMountPoints(copy: FileCopy, targets: readonly string[], copies: readonly FileCopy[]): FileCopy {
  const [files, emptyDirectories] = [[...copy.files], [...(copy.emptyDirectories ?? [])]];
  for (const target of new Set(targets.filter((each) => each.startsWith(`${copy.target}/`)))) {
    const path = posix.relative(copy.target, target);
    if ([...files, ...(copy.links ?? [])].some((each) => each.path === path)) continue;
    const isFile = copies.some((other) => other.target === target && other.files[0]?.path === "");
    if (isFile) files.push({ path, content: Buffer.alloc(0), isExecutable: false });
    else emptyDirectories.push(path);
  }
  return { ...copy, files, emptyDirectories };
}

/** Compose passes the content of an image's VOLUME on to the next container, as it does for an anonymous volume. */
function addImageVolumes(subject: Subject, written: readonly string[], mounts: Mounts): void {
  const { name, service, replicas, image } = subject;
  const taken = [...written, ...[...mounts.volumes, ...mounts.copies].map(({ target }) => target)];
  for (const target of image?.Volumes ?? []) {
    if (taken.includes(target) || SCRATCH_DIRECTORY.test(target)) continue;
    const hasCopies = replicas > 1 || service.deploy?.update_config?.order === "start-first";
    const outcome = hasCopies
      ? "a release or a move empties it. To keep it, mount a named volume there"
      : "it gets a volume, and the service stays on one node. If it has no data, mount a `tmpfs` there";
    subject.warn(["image"], `nothing is mounted at the image's VOLUME ${printable(target)}, so ${outcome}.`);
    if (hasCopies) mounts.unkept.push({ target, isCopy: false });
    else addAnonymous(subject, { mount: { type: "volume", target }, owner: name, path: ["image"] }, mounts);
  }
}

/** A mount above the image's VOLUME does not get its data, because the engine mounts a volume of its own below. */
function isCovered(data: string, targets: readonly string[]): boolean {
  const isUsual = data === "/var/lib/postgresql/data";
  return targets.some((target) => `${target}/`.startsWith(`${data}/`) || (!isUsual && data.startsWith(`${target}/`)));
}

interface Written {
  readonly mount: Mount;
  /** The service that declares it, which names an anonymous volume. */
  readonly owner: string;
  readonly path: KeyPath;
  /** All options of a `tmpfs`, if `mount` cannot hold them. */
  readonly options?: string;
}

/** With those of `volumes_from`. Of two with one target the later counts. */
function writtenMounts(subject: Subject, owner = subject.name, seen = new Set([owner])): Written[] {
  const { volumes = [], volumes_from: others = [] } = subject.context.project.services[owner] ?? {};
  const inherited = others.flatMap((text, index) => {
    const [name = "", mode] = text.split(":");
    const path = ["volumes_from", index];
    if (name === "container") subject.refuse(path, "`container:` cannot work on several machines. Name a service.");
    if (name === "container" || seen.has(name)) return [];
    return writtenMounts(subject, name, seen.add(name)).map((written) => ({
      ...written,
      path,
      mount: mode === "ro" ? { ...written.mount, read_only: true } : written.mount,
    }));
  });
  return [...inherited, ...volumes.map((mount, index) => ({ mount, owner, path: ["volumes", index] }))];
}

function temporaryMounts(subject: Subject): Written[] {
  return (subject.service.tmpfs ?? []).map((text, index) => {
    const [target = "", written = ""] = text.split(":");
    const tmpfs: NonNullable<Mount["tmpfs"]> = {};
    const options = written.split(",").filter(Boolean);
    let needsOptions = false;
    for (const option of options) {
      const [, amount, unit = ""] = /^size=(\d+)([kmg]?)b?$/i.exec(option) ?? [];
      if (amount) tmpfs.size = String(Number(amount) * 1024 ** " kmg".indexOf(unit.toLowerCase() || " "));
      else if (/^mode=[0-7]+$/.test(option)) tmpfs.mode = Number.parseInt(option.slice("mode=".length), 8);
      else if (!TMPFS_OPTION.test(option))
        subject.warn(["tmpfs", index], `the option ${quoted(option)} of \`tmpfs\` has no effect.`);
      else needsOptions ||= !["rw", "noexec", "nosuid", "nodev"].includes(option);
    }
    const all = needsOptions && subject.image && { options: options.filter((one) => TMPFS_OPTION.test(one)).join() };
    return { mount: { type: "tmpfs", target, tmpfs }, owner: subject.name, path: ["tmpfs", index], ...all };
  });
}

function addMount(subject: Subject, written: Written, mounts: Mounts): void {
  const { type, source, target, tmpfs, writtenSource = source ?? "" } = written.mount;
  if (written.options !== undefined) mounts.tmpfs.push(`${target}:${written.options}`);
  else if (type === "tmpfs") {
    const options = withoutEmpty<object>({ size: Number(tmpfs?.size) || undefined, mode: tmpfs?.mode });
    mounts.blocks.push(withoutEmpty({ type, target, tmpfs_options: options }));
  } else if (type !== "volume" && type !== "bind")
    subject.refuse(written.path, `a mount of the type ${quoted(type)} is not supported. Use a volume.`);
  else if (source === undefined) addAnonymous(subject, written, mounts);
  else if (type === "volume") addNamed(subject, written, subject.context.project.volumes?.[source], mounts);
  else if (writtenSource.startsWith("/") && !isProjectPath(subject, written))
    addNodePath(subject, written, source, mounts);
  else addLocalPath(subject, written, source, mounts);
}

/** Files often write `${PWD}/data` for `./data`. */
function isProjectPath(subject: Subject, { mount: { source = "" }, path }: Written): boolean {
  return subject.isInterpolated(path) && `${source}${sep}`.startsWith(`${subject.context.directory}${sep}`);
}

/** A node has one list of names for all namespaces. */
export function volumeName({ target: { namespace } }: Context, name: string): string {
  const safe = /^[\w.-]+$/.test(name) && name.length <= VOLUME_NAME_MAX ? name : safeName(name, VOLUME_NAME_MAX);
  return namespace === "default" ? safe : `${safe}@${safeName(namespace, 127 - VOLUME_NAME_MAX)}`;
}

function addVolume({ mount }: Written, name: string, mounts: Mounts, isExternal = false, backup?: VolumeBackup): void {
  const { target, read_only: readOnly = false, volume, bind } = mount;
  mounts.volumes.push({ name, target, readOnly, isExternal, copies: !volume?.nocopy, selinux: bind?.selinux, backup });
}

/** A service keeps the volume of its last run, or takes over that of a removed one with the same image and path. */
function anonymousName(context: Context, service: string, target: string): string {
  const { project, anonymous } = context;
  const image = (project.services[service]?.image ?? "").replace(/(:[^:/@]*)?(@.*)?$/, "");
  const earlier = [...anonymous, ...(context.target.anonymous ?? [])].filter((each) => each.target === target);
  const isFree = ({ volume }: AnonymousVolume): boolean => anonymous.every((taken) => taken.volume !== volume);
  const found =
    earlier.find((each) => each.service === service) ??
    earlier.find((each) => each.image === image && !project.services[each.service] && isFree(each));
  let volume = found?.volume ?? volumeName(context, `${project.name}_${service}${target.replaceAll("/", "-")}`);
  // A renamed service may still have the volume of this name.
  while (!found && earlier.some((each) => each.volume === volume)) volume = volume.replace("_", "__");
  if (!found || !anonymous.includes(found)) anonymous.push({ service, image, target, volume });
  return volume;
}

function addAnonymous(subject: Subject, written: Written, mounts: Mounts): void {
  const { context, replicas } = subject;
  const { target } = written.mount;
  if (replicas <= 1) return addVolume(written, anonymousName(context, written.owner, target), mounts);
  subject.warn(
    written.path,
    `each copy has its own ${printable(target)}, which a release or a move empties. To keep it, name a volume.`,
  );
  mounts.blocks.push({ type: "volume", target });
  if (!SCRATCH_DIRECTORY.test(target)) mounts.unkept.push({ target, isCopy: false });
}

function addNamed(subject: Subject, written: Written, volume: Volume | undefined, mounts: Mounts): void {
  if (volume === undefined) return;
  const { context } = subject;
  const { external, driver = "local", driver_opts: options = {} } = volume;
  const name = volume.name ?? `${context.project.name}_${written.mount.source}`;
  const own = volumeName(context, name);
  const backup = backupOf(subject, written.path, volume);
  // Another project of the namespace has created it under the name with the suffix, or somebody by hand without it.
  if (external) return addVolume(written, context.target.volumes.has(own) ? own : name, mounts, true, backup);
  if (driver === "local" && Object.keys(options).length === 0) return addVolume(written, own, mounts, false, backup);
  if (backup) subject.warn(written.path, `${quoted(name)} is no host volume, so it is not backed up.`);
  const { device = "", o = "" } = options;
  if (driver === "local" && /\br?bind\b/.test(o)) {
    const mount = { ...written.mount, source: device };
    return addNodePath(subject, { ...written, mount }, device, mounts);
  }
  subject.warn(written.path, `${quoted(name)} is a volume of the container engine. ${NEEDS_VOLUMES}.`);
  const { target, read_only: readonly = false } = written.mount;
  mounts.blocks.push({
    type: "volume",
    source: own.replace("@", "."),
    target,
    readonly,
    driver: { name: driver, options },
  });
  mounts.usesNode = true;
  mounts.writesToNode ||= !readonly;
}

function addNodePath(subject: Subject, { mount, path }: Written, source: string, mounts: Mounts): void {
  const isEngine = /\/(docker|podman)\.sock$/.test(source);
  subject.warn(
    path,
    `mounts ${printable(source)}. ${NEEDS_VOLUMES}${isEngine ? ", and shows only that node's containers" : ""}.`,
  );
  const options = [mount.read_only && "ro", mount.bind?.selinux, mount.bind?.propagation].filter(Boolean).join(",");
  if (`${source}${mount.target}`.includes(":"))
    mounts.blocks.push({ type: "bind", source, target: mount.target, readonly: mount.read_only ?? false });
  else mounts.binds.push([source, mount.target, options].filter(Boolean).join(":"));
  mounts.usesNode = true;
  mounts.writesToNode ||= !mount.read_only && !isEngine;
}

function addLocalPath(subject: Subject, written: Written, source: string, mounts: Mounts): void {
  const { context } = subject;
  const { mount, path } = written;
  const { target, read_only: readOnly = false, writtenSource = source } = mount;
  // The name must be the same on every machine that runs the command.
  const place = writtenSource.startsWith("~")
    ? `home${writtenSource.slice(1)}`
    : relative(context.directory, source) || ".";
  const name = volumeName(context, `${context.project.name}_.${place.split(/[\\/]/).join(".")}`);
  const shown = printable(writtenSource);
  // A service keeps the copy that 0.2.0 has made until its image is known.
  const plain = subject.image ? undefined : readLocalPath(source);
  const found = plain && plain.kind !== "unusable" ? plain : readLocalPath(source, true);
  // A run of Compose on this machine may have created the directory since. The volume has the cluster's data.
  if (found.kind !== "file" && context.target.volumes.has(name)) {
    if (found.kind !== "absent")
      subject.warn(path, `${shown} is not copied: the cluster has the volume ${name} for it.`);
    return addVolume(written, name, mounts);
  }
  if (found.kind === "absent") {
    if (/^\.[a-z]\w{1,9}$/i.test(extname(source)) || /file$/.test(source))
      subject.warn(
        path,
        `${shown} looks like a file, but does not exist. It becomes an empty directory, as with Compose.`,
      );
    const outer = outerPath(context, source);
    if (outer !== undefined)
      subject.warn(path, `${shown} becomes a volume of its own, which ${printable(outer)} does not show.`);
    return addVolume(written, name, mounts);
  }
  if (found.kind === "unusable")
    return subject.refuse(
      path,
      `${shown} cannot be copied: ${found.reason}. Put it into the image, or use a named volume.`,
    );
  if (!readOnly && looksLikeData(source, target, found.files))
    return subject.refuse(
      path,
      `${shown} looks like data, and a copy would lose what the service writes. ` +
        "Use a named volume and load the data into it, or add `:ro` if the service only reads it.",
    );
  addCopy(subject, written, found, mounts);
}

function addCopy(
  subject: Subject,
  { mount, path }: Written,
  found: Extract<LocalPath, LocalTree>,
  mounts: Mounts,
): void {
  const { target, read_only: readOnly = false, source = "", writtenSource = source } = mount;
  const shown = printable(writtenSource);
  const isFileOf = (directory: RegExp): boolean => found.kind === "file" && directory.test(target);
  const hasNoData = readOnly || START_SCRIPTS.test(target) || isFileOf(SETTINGS) || isFileOf(/^\/tmp\//);
  const isCode = !hasNoData && isOwnCode(subject, mount, found);
  if (isCode)
    subject.warn(
      path,
      `${shown} is code from which the image is built, so it is read-only. Mount a volume where the service writes, or add \`:rw\`.`,
    );
  else if (!readOnly)
    subject.warn(
      path,
      `${shown} is a copy: what the service writes there is lost. Add \`:ro\`, or use a named volume.`,
    );
  const closed = found.files.find(({ access }) => access?.uid !== undefined);
  if (closed?.access)
    subject.warn(
      path,
      `${printable(posix.join(writtenSource, closed.path))} keeps its mode ${closed.access.mode} and its owner ${closed.access.uid}, ` +
        "as with Compose. If the service reads it as another user, run `chmod o+r` on it.",
    );
  if (!hasNoData && !isCode) mounts.unkept.push({ target, isCopy: true });
  mounts.copies.push({ ...found, target, readOnly: readOnly || isCode, isCode });
}

/**
 * Files for development mount a part of the build's context, so that an edit needs no build. Read-only, such a copy
 * loses nothing: a service that does keep data there gets an error for its first write.
 */
function isOwnCode(
  { service: { build, image } }: Subject,
  { source = "", isWritable }: Mount,
  { files }: LocalTree,
): boolean {
  if (!build || isWritable || (image && !isStoredImage(image))) return false;
  return source === build.context || (source.startsWith(`${build.context}${sep}`) && looksLikeCode(source, files));
}

/** Another relative path of the project that contains this one. */
function outerPath({ project }: Context, source: string): string | undefined {
  return Object.values(project.services)
    .flatMap(({ volumes = [] }) => volumes)
    .find((other) => other.writtenSource?.startsWith(".") && source.startsWith(`${other.source}${sep}`))?.writtenSource;
}
