import {
  type BlockSpec,
  bool,
  extension,
  int,
  intOrNull,
  list,
  one,
  text,
  textMap,
  texts,
  type Values,
} from "./block.js";

const PORT: BlockSpec = {
  labels: ["Label"],
  attributes: {
    static: int("Value"),
    to: int("To"),
    host_network: text("HostNetwork"),
    ignore_collision: bool("IgnoreCollision"),
    count: extension(int("Count")),
  },
};

/** Splits the ports into reserved ones, which have a static number, and dynamic ones, which the scheduler assigns. */
function splitPorts({ ports, ...values }: Values): Values {
  const all = (ports ?? []) as { Value: number }[];
  const part = (ports: readonly unknown[]): readonly unknown[] | null => (ports.length === 0 ? null : ports);
  return {
    ...values,
    ReservedPorts: part(all.filter((port) => port.Value !== 0)),
    DynamicPorts: part(all.filter((port) => port.Value === 0)),
  };
}

export const NETWORK: BlockSpec = {
  attributes: {
    mode: text("Mode"),
    hostname: text("Hostname"),
    device: text("Device"),
    cidr: text("CIDR"),
    ip: text("IP"),
    mbits: intOrNull("MBits"),
    aliases: extension(texts("Aliases")),
    search_job: extension(text("SearchJob")),
  },
  blocks: {
    port: list("ports", PORT),
    dns: one("DNS", {
      attributes: { servers: texts("Servers"), searches: texts("Searches"), options: texts("Options") },
    }),
    cni: one("CNI", { attributes: { args: textMap("Args") } }),
  },
  finish: splitPorts,
};
