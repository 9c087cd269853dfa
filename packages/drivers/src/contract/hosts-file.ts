// A task's /etc/hosts has two writers. The driver writes the fixed lines before a start, and the node agent keeps the
// names of the cluster network below them. The file is a bind mount, so it is changed in place and never replaced.
import { constants } from "node:fs";
import { type FileHandle, mkdir, open, readFile } from "node:fs/promises";
import * as path from "node:path";

import { appendTo, KeyedMutex } from "@steppe/shared";

import type { TaskConfig } from "./driver.js";

const STANDARD_LINES = [
  "127.0.0.1 localhost",
  "::1 localhost ip6-localhost ip6-loopback",
  "fe00::0 ip6-localnet",
  "ff00::0 ip6-mcastprefix",
  "ff02::1 ip6-allnodes",
  "ff02::2 ip6-allrouters",
  "ff02::3 ip6-allhosts",
];
const BEGIN = "# The names of the cluster network. The node agent rewrites this part.";
const END = "# The end of the names of the cluster network.";
/** A container can write to its file. What is beyond these limits is cut off. */
const FILE_BYTES_MAX = 8 * 1024 * 1024;
const OTHER_LINES_BYTES_MAX = 128 * 1024;
/** musl reads lines of at most 512 bytes. */
const LINE_LENGTH_MAX = 500;

const writers = new KeyedMutex();

interface HostsText {
  readonly before: readonly string[];
  /** The addresses by name. Undefined outside the cluster network. */
  readonly readNames: (() => ReadonlyMap<string, string>) | undefined;
  /** What the task has appended. */
  readonly after: readonly string[];
}

/** Beside the driver's state directory, which the user of a rootless engine cannot enter. */
export const hostsFile = ({ stateDirectory }: Pick<TaskConfig, "stateDirectory">): string => `${stateDirectory}.hosts`;

/** Writes the standard lines and these, and keeps the names of the cluster network. */
export function writeHostLines(file: string, lines: readonly string[]): Promise<void> {
  return edit(file, true, ({ readNames }) => ({ before: [...STANDARD_LINES, ...lines], readNames, after: [] }));
}

/** Replaces the names of the cluster network, and keeps all other lines. Without `creates`, a missing file stays so. */
export function editClusterNames(
  file: string,
  names: ReadonlyMap<string, string>,
  { creates }: { creates: boolean },
): Promise<void> {
  return edit(file, creates, (text) => ({ ...text, readNames: () => names }));
}

/**
 * The file to mount for a task without an image, if it is in the cluster network. Such a task expects the lines of the
 * node's file too, except for names that now mean a group.
 */
export async function processHostsFile(task: TaskConfig): Promise<string | undefined> {
  if (!task.network?.hasClusterNames) return undefined;
  const { hostname, addresses } = task.network;
  const own = hostname === "" ? [] : addresses.map((address) => `${address} ${hostname.replace(/\s/g, "")}`);
  const ofNode = (await readFile("/etc/hosts", "utf8").catch(() => "")).split("\n").map(fieldsOf);
  await edit(hostsFile(task), true, ({ readNames }) => {
    const names = readNames?.();
    const kept = ofNode.map((fields) => fields.filter((field) => !names?.has(field.toLowerCase())));
    const after = kept.filter((fields) => fields.length > 1).map((fields) => fields.join(" "));
    return { before: [...STANDARD_LINES, ...own], readNames, after };
  });
  return hostsFile(task);
}

const fieldsOf = (line: string): string[] => line.replace(/#.*/, "").trim().split(/\s+/);

function edit(file: string, creates: boolean, change: (text: HostsText) => HostsText): Promise<void> {
  return writers.run(file, async () => {
    if (creates) await mkdir(path.dirname(file), { recursive: true, mode: 0o711 });
    const handle = await open(file, constants.O_RDWR | (creates ? constants.O_CREAT : 0), 0o644).catch(
      (error: NodeJS.ErrnoException) => (error.code === "ENOENT" && !creates ? undefined : Promise.reject(error)),
    );
    if (handle) await rewrite(handle, change).finally(() => handle.close());
  });
}

/** The file is cut only after the write, so that a resolver never finds it empty. */
async function rewrite(handle: FileHandle, change: (text: HostsText) => HostsText): Promise<void> {
  const { size } = await handle.stat();
  const { buffer, bytesRead } = await handle.read({ buffer: Buffer.alloc(Math.min(size, FILE_BYTES_MAX)) });
  const old = buffer.toString("utf8", 0, bytesRead);
  const text = format(change(parse(old)));
  if (text === old && size === bytesRead) return;
  const bytes = Buffer.from(text);
  for (let at = 0; at < bytes.length;) at += (await handle.write(bytes, at, bytes.length - at, at)).bytesWritten;
  await handle.truncate(bytes.length);
}

function parse(text: string): HostsText {
  const [before = "", rest] = text.split(BEGIN, 2);
  const [block = "", after = ""] = rest?.split(END, 2) ?? [];
  const otherLines = (part: string): string[] => part.slice(0, OTHER_LINES_BYTES_MAX).split("\n").filter(Boolean);
  const readNames = (): Map<string, string> => {
    const rows = block.split("\n").map(fieldsOf);
    return new Map(rows.flatMap(([address = "", ...all]) => all.map((name) => [name, address] as const)));
  };
  return {
    before: otherLines(before),
    after: otherLines(after),
    readNames: rest === undefined ? undefined : readNames,
  };
}

/** A resolver returns the addresses of all lines with a name. So a name that an earlier line has is left out. */
function format({ before, readNames, after }: HostsText): string {
  const names = readNames?.();
  const taken = new Set(before.flatMap((line) => fieldsOf(line.toLowerCase()).slice(1)));
  const byAddress = new Map<string, string[]>();
  for (const [name, address] of names ?? []) if (!taken.has(name)) appendTo(byAddress, address, name);
  const rows = [...byAddress].flatMap(([address, all]) => {
    const line = `${address} ${all.join(" ")}`;
    return line.length <= LINE_LENGTH_MAX ? [line] : all.map((name) => `${address} ${name}`);
  });
  return `${[...before, ...(names ? [BEGIN, ...rows, END] : []), ...after].join("\n")}\n`;
}
