import { posix } from "node:path";

import {
  boolean,
  bytes,
  type Context,
  count,
  either,
  ignored,
  list,
  object,
  omitting,
  oneOf,
  pairs,
  type Reader,
  refine,
  refuse,
  text,
  warn,
} from "./readers.js";
import { childOf, derive, deriveMap, type Node, textOf, withEntry } from "./tree.js";

const PROPAGATIONS = ["private", "rprivate", "shared", "rshared", "slave", "rslave"];
const IGNORED_OPTIONS = ["cached", "delegated", "consistent", ""];
const KNOWN_OPTIONS = new Set(["ro", "rw", "z", "Z", "nocopy", ...PROPAGATIONS, ...IGNORED_OPTIONS]);

/** Splits at colons, except that of a Windows drive. Compose takes any single letter for a drive, on every system. */
function splitMount(mount: string): string[] {
  const parts: string[] = [];
  for (const part of mount.split(":")) {
    if (/^\p{L}$/u.test(parts.at(-1) ?? "")) parts.push(`${parts.pop()}:${part}`);
    else parts.push(part);
  }
  return parts;
}

/** Reads `[SOURCE:]TARGET[:OPTIONS]`. */
function shortMount(node: Node, context: Context): Node | undefined {
  // Compose does not split so short a text.
  if (/^[!-9;-~]{1,2}$/.test(textOf(node))) return deriveMap(node, { type: "volume", target: textOf(node) });
  const parts = splitMount(textOf(node));
  if (parts.length > 3 || parts.includes(""))
    return refuse(node, context, "must look like `SOURCE:TARGET` or `SOURCE:TARGET:ro`, without an empty part.");
  const [source, target, optionsText = ""] = parts.length === 1 ? [undefined, ...parts] : parts;
  if (/^\p{L}:\//u.test(textOf(node)) && source === undefined)
    warn(node, context, "begins with one letter, which Compose takes for a Windows drive. Use a longer name.");
  const options = optionsText.split(",");
  if (!options.every((option) => KNOWN_OPTIONS.has(option)))
    warn(node, context, "has an unknown option after its second colon, which is ignored.");
  const lastOf = (...choices: string[]): string | undefined => options.findLast((option) => choices.includes(option));
  const isBind = /^([./~]|\\\\|\p{L}:)/u.test(source ?? "");
  const bind = { selinux: lastOf("z", "Z"), propagation: lastOf(...PROPAGATIONS) };
  const nocopy = options.includes("nocopy") || undefined;
  return deriveMap(node, {
    type: isBind ? "bind" : "volume",
    source,
    target,
    read_only: lastOf("ro", "rw") === "ro" || undefined,
    isWritable: (isBind && lastOf("ro", "rw") === "rw") || undefined,
    bind: isBind || (bind.selinux ?? bind.propagation) !== undefined ? deriveMap(node, bind) : undefined,
    volume: !isBind || nocopy ? deriveMap(node, { nocopy }) : undefined,
  });
}

const longMount = object(
  {
    type: oneOf("bind", "volume", "tmpfs", "cluster", "npipe", "image"),
    source: text,
    target: text,
    read_only: boolean,
    consistency: text,
    bind: object({
      propagation: text,
      create_host_path: omitting(true, boolean),
      recursive: oneOf("enabled", "disabled", "writable", "readonly"),
      selinux: oneOf("z", "Z"),
    }),
    volume: object({ labels: pairs(""), nocopy: boolean, subpath: text }),
    tmpfs: object({ size: omitting("0", bytes), mode: count }),
    image: object({ subpath: text }),
    // Keys of Coolify's templates.
    is_directory: ignored,
    isDirectory: ignored,
  },
  { required: ["type", "target"] },
);

function resolveMount(mount: Node, context: Context): Node | undefined {
  const target = childOf(mount, "target") ?? mount;
  const cleaned = withEntry(mount, "target", derive(target, posix.normalize(textOf(target)).replace(/(?<=.)\/$/, "")));
  if (childOf(mount, "type")?.value !== "bind") return cleaned;
  const source = childOf(mount, "source");
  if (source === undefined) return refuse(mount, context, "needs a `source` for a bind mount.");
  if (source.value === null) return undefined;
  // Compose mounts the project's directory for an empty source, such as that of an unset variable.
  const written = textOf(source) || ".";
  const isWritable = childOf(mount, "read_only")?.value === false;
  const marked = isWritable ? withEntry(cleaned, "isWritable", derive(source, true)) : cleaned;
  const resolved = withEntry(marked, "source", derive(source, context.resolvePath(written)));
  return withEntry(resolved, "writtenSource", derive(source, written));
}

const targetOf = (item: Node): string => textOf(childOf(item, "target"));

export const mounts: Reader = list(
  refine(either({ scalar: refine(text, shortMount), map: longMount }, "a list of mounts"), resolveMount),
  targetOf,
);

/** Reads `SOURCE[:TARGET[:PERMISSIONS]]`. */
function shortDevice(node: Node, context: Context): Node | undefined {
  const [source = "", target = "", permissions = "rwm", ...rest] = textOf(node).split(":");
  if (source === "" || rest.length > 0) return refuse(node, context, "must look like `/dev/a` or `/dev/a:/dev/b:rw`.");
  return deriveMap(node, { source, target: target || source, permissions: permissions || undefined });
}

const longDevice = object({ source: text, target: text, permissions: text }, { required: ["source"] });

export const devices: Reader = list(
  either({ scalar: refine(text, shortDevice), map: longDevice }, "a list of devices"),
  (device) => targetOf(device) || textOf(childOf(device, "source")),
);
