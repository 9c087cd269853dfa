import { isIP } from "node:net";

import { compareTexts } from "@steppe/shared";

import { type Context, either, list, object, parsed, type Reader, refine, refuse, text } from "./readers.js";
import { childOf, derive, deriveMap, type Node, textOf } from "./tree.js";

const PORT_MAX = 65_535;
const SHORT_FORM = "must look like `80`, `8080:80` or `127.0.0.1:8080:80/udp`, with ports up to 65535.";

interface Range {
  readonly first: number;
  readonly size: number;
}

function parseRange(range: string): Range | undefined {
  const [, first, last = first] = /^(\d+)(?:-(\d+))?$/.exec(range) ?? [];
  const size = Number(last) - Number(first) + 1;
  return size > 0 && Number(last) <= PORT_MAX ? { first: Number(first), size } : undefined;
}

/** Reads `[[ADDRESS:]PUBLISHED:]TARGET[/PROTOCOL]`. A range of targets gives a port for each. */
function shortPort(node: Node, context: Context): Node | undefined {
  const parts = textOf(node).split(":");
  const [targetText = "", ...protocolParts] = (parts.pop() ?? "").split("/");
  const publishedText = parts.pop() ?? "";
  const address = parts.join(":").replace(/^\[(.*)\]$/, "$1");
  const protocol = protocolParts.join("/").toLowerCase() || "tcp";
  const targets = parseRange(targetText);
  const published = parseRange(publishedText);
  if (targets === undefined || targets.first === 0 || (published === undefined && publishedText !== ""))
    return refuse(node, context, SHORT_FORM);
  if (address !== "" && isIP(address) === 0) return refuse(node, context, "must have an IP address before its ports.");
  if (!["tcp", "udp", "sctp"].includes(protocol)) return refuse(node, context, "must use `tcp`, `udp` or `sctp`.");
  if (published !== undefined && targets.size > 1 && published.size !== targets.size)
    return refuse(node, context, "has two ranges of different lengths.");

  const publishedAt = (offset: number): string | undefined => {
    if (published === undefined) return undefined;
    const { first, size } = published;
    return size === targets.size ? String(first + offset) : `${first}-${first + size - 1}`;
  };
  context.budget.spend(node, targets.size * 5, 0);
  // Compose orders the ports of a range as texts.
  const offsets = [...Array(targets.size).keys()].sort((a, b) =>
    compareTexts(`${targets.first + a}`, `${targets.first + b}`),
  );
  const common = { mode: "ingress", host_ip: address || undefined, protocol };
  return derive(
    node,
    offsets.map((offset) =>
      deriveMap(node, { ...common, target: targets.first + offset, published: publishedAt(offset) }),
    ),
  );
}

const longPort = object(
  {
    name: text,
    mode: text,
    host_ip: parsed("an IP address", (address) => (isIP(address) === 0 ? undefined : address)),
    target: parsed("a port from 1 to 65535", (port) =>
      /^\d+$/.test(port) && Number(port) > 0 && Number(port) <= PORT_MAX ? Number(port) : undefined,
    ),
    published: parsed("a port or a range of ports", (range) => (range === "" || parseRange(range) ? range : undefined)),
    protocol: text,
    app_protocol: text,
  },
  { required: ["target"], defaults: { mode: "ingress", protocol: "tcp" } },
);

function identifyPort(port: Node): string {
  const address = textOf(childOf(port, "host_ip")) || "0.0.0.0";
  return JSON.stringify([address, ...["published", "target", "protocol"].map((key) => childOf(port, key)?.value)]);
}

const portText = parsed("a port", (port) => port);

export const ports: Reader = list(
  either({ scalar: refine(portText, shortPort), map: longPort }, "a list of ports"),
  identifyPort,
);
