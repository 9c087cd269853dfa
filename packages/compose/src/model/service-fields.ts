// The readers of those fields of a service that have several forms. Ports and mounts have files of their own.
import { compareTexts } from "@steppe/shared";

import { splitCommand } from "./command.js";
import {
  boolean,
  type Context,
  either,
  filePath,
  integer,
  kept,
  list,
  map,
  namesOrMap,
  object,
  oneOf,
  oneOrList,
  pairs,
  parsed,
  type Reader,
  refine,
  refuse,
  text,
  warn,
} from "./readers.js";
import { childOf, derive, deriveMap, entriesOf, itemsOf, type Node, textOf, withEntry } from "./tree.js";

const replacing = (reader: Reader): Reader => refine(reader, (node) => ({ ...node, isReplacement: true }));

function commandWords(node: Node, context: Context): Node | undefined {
  if (node.value === null) return node;
  const split = splitCommand(textOf(text(node, context)));
  const advice = 'For a shell, write `["sh", "-c", "COMMAND"]`.';
  if (split === undefined)
    return refuse(node, context, `has a quote that is not closed, or a parenthesis outside of quotes. ${advice}`);
  if (split.operator !== undefined)
    warn(node, context, `ends at its first \`${split.operator}\`, because no shell runs it. ${advice}`);
  context.budget.spend(node, split.words.length, 0);
  return derive(
    node,
    split.words.map((word) => derive(node, word)),
  );
}

export const command = replacing(kept(either({ scalar: commandWords, list: list(text) }, "a text or a list")));

export const healthcheckTest = replacing(
  either(
    {
      scalar: refine(text, (node) => derive(node, [derive(node, "CMD-SHELL"), node])),
      list: refine(list(text), (node, context) => {
        const [kind] = itemsOf(node);
        if (kind === undefined || ["CMD", "CMD-SHELL", "NONE"].includes(textOf(kind))) return node;
        return refuse(node, context, "must begin with `CMD`, `CMD-SHELL` or `NONE`.");
      }),
    },
    "a text or a list",
  ),
);

export const dependencies = namesOrMap(
  object(
    {
      condition: oneOf("service_started", "service_healthy", "service_completed_successfully"),
      required: kept(boolean),
      restart: boolean,
    },
    { defaults: { condition: "service_started", required: true } },
  ),
  (name) => deriveMap(name, { condition: "service_started", required: true }),
);

export const envFiles = oneOrList(
  either(
    {
      scalar: refine(filePath, (path) => deriveMap(path, { path })),
      map: object({ path: filePath, required: boolean, format: oneOf("raw", "") }, { required: ["path"] }),
    },
    "a path or a list of paths",
  ),
  (file) => textOf(childOf(file, "path")),
);

const hostAddress = (origin: Node, host: string, address: string): Node =>
  derive(origin, `${host}=${address.replace(/^\[(.+)\]$/, "$1")}`);

function hostLine(node: Node, context: Context): Node | undefined {
  const line = textOf(node);
  const [host = ""] = line.split(line.includes("=") ? "=" : ":", 1);
  if (host === "" || host === line || host.includes(":"))
    return refuse(node, context, "must look like `NAME=ADDRESS`.");
  const addresses = line.slice(host.length + 1).split(",");
  context.budget.spend(node, addresses.length, addresses.length * host.length);
  return derive(
    node,
    addresses.map((address) => hostAddress(node, host, address)),
  );
}

function hostsOfMap(node: Node, context: Context): Node {
  const lines = [...entriesOf(node)].flatMap(([host, addresses]) => {
    context.budget.spend(addresses, 0, itemsOf(addresses).length * host.length);
    return itemsOf(addresses).map((address) => hostAddress(address, host, textOf(address)));
  });
  return derive(node, lines);
}

const sorted = (node: Node): Node => ({
  ...node,
  value: itemsOf(node).toSorted((a, b) => compareTexts(textOf(a), textOf(b))),
});

export const extraHosts = refine(
  either({ list: list(refine(text, hostLine)), map: refine(map(oneOrList(text)), hostsOfMap) }, "a list or a map"),
  (node) => ({ ...sorted(derive(node, node.value)), identify: textOf, afterMerge: sorted }),
);

/** The options of one log driver do not pass to another. */
export const logging: Reader = (node) => ({
  ...node,
  afterMerge(merged, base) {
    const [before, after] = [base, node].map((each) => textOf(childOf(each, "driver")));
    return before && after && before !== after ? node : merged;
  },
});

export const ulimits = map(
  either(
    {
      // Compose prints a limit of 0 as an empty map.
      scalar: refine(integer, (limit) => (limit.value === 0 ? deriveMap(limit, {}) : limit)),
      map: object({ soft: integer, hard: integer }),
    },
    "a number, or a map of `soft` and `hard`",
  ),
);

/** A number is the mode itself, since YAML has read `0440` as octal. A text has octal digits. */
const fileMode: Reader = (node, context) => {
  const radix = typeof node.value === "number" ? 10 : 8;
  const octal = (digits: string): string | undefined =>
    (radix === 10 ? /^\d{1,10}$/ : /^[0-7]{1,10}$/).test(digits)
      ? `0${parseInt(digits, radix).toString(8)}`
      : undefined;
  return parsed("a file mode such as `0440`", octal)(node, context);
};

/** A service's `secrets` or `configs`. The target of a secret has a default in `directory`. */
export function fileReferences(directory?: string): Reader {
  const long = object({ source: text, target: text, uid: text, gid: text, mode: fileMode }, { required: ["source"] });
  const reference = either(
    { scalar: refine(text, (source) => deriveMap(source, { source })), map: long },
    "a list of names",
  );
  const targetOf = (node: Node): string =>
    textOf(childOf(node, "target")) || `${directory ?? ""}/${textOf(childOf(node, "source"))}`;
  const withTarget: Reader = (node) =>
    directory === undefined || childOf(node, "target") ? node : withEntry(node, "target", derive(node, targetOf(node)));
  return list(refine(reference, withTarget), targetOf);
}

const deviceCount: Reader = (node, context) =>
  textOf(node).toLowerCase() === "all" ? derive(node, -1) : integer(node, context);

export const deviceRequests = list(
  refine(
    object({ capabilities: list(text), count: deviceCount, device_ids: list(text), driver: text, options: pairs("") }),
    (node, context) => {
      const given = ["count", "device_ids"].filter((key) => childOf(node, key) !== undefined);
      if (given.length === 2) return refuse(node, context, "takes either `count` or `device_ids`.");
      return given.length === 0 ? withEntry(node, "count", derive(node, -1)) : node;
    },
  ),
);

export const gpus = either(
  { scalar: refine(oneOf("all"), (all) => derive(all, [deriveMap(all, { count: -1 })])), list: deviceRequests },
  "`all` or a list",
);

/** A directory, or the address of a repository or an image. */
export const buildContext = refine(text, (node, context) =>
  /:\/\/|^(service:|github\.com\/|git@)/.test(textOf(node)) ? node : filePath(node, context),
);
