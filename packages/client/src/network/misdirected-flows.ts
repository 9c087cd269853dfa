// A connection keeps the target that its first packet got, also after the rule for that has been deleted.
import { isIPv6 } from "node:net";

import { addressesOf, type RecordedNetwork } from "./attachment.js";
import { familyOf } from "./iptables.js";
import { readLocalAddresses } from "./local-addresses.js";
import { runProgram } from "./run-program.js";

/** The groups are the first and last port of the node, and the target's address. */
const PORT_RULE = / --dport (\d+)(?::(\d+))? .*--to-destination \[?(\d+\.[\d.]+|[\da-f:]+)/g;
/** The groups are the protocol, and the address and port that the caller has used. */
const FLOW = /^(tcp|udp) .*? dst=(\S+) sport=\d+ dport=(\d+)/gm;

/** Ends the flows of deleted port rules, unless an allocation has the same port and address. @throws `networkFailed` */
export async function deleteMisdirectedFlows(
  deletedRules: readonly string[],
  records: readonly RecordedNetwork[],
): Promise<void> {
  const rules = [...deletedRules.join("\n").matchAll(PORT_RULE)];
  for (const [target, ranges] of Map.groupBy(rules, ([, , , address = ""]) => address)) {
    // The cluster network translates its virtual addresses to the same targets.
    const isLocal = await readLocalAddresses(familyOf(target));
    const holder = records.find(({ result }) => addressesOf(result ?? {}).includes(target))?.attachment;
    const isMisdirected = (address: string, port: number): boolean =>
      ranges.some(([, first, last = first]) => Number(first) <= port && port <= Number(last)) &&
      !holder?.portMappings.some(({ hostPort }) => hostPort === port) &&
      isLocal(address);
    const toTarget = ["--family", isIPv6(target) ? "ipv6" : "ipv4", "--reply-src", target];
    const filters = [...(await runProgram("conntrack", ["--dump", ...toTarget])).matchAll(FLOW)]
      .filter(([, , address = "", port]) => isMisdirected(address, Number(port)))
      .map(([, protocol, address, port]) => `--proto ${protocol} --orig-dst ${address} --dport ${port}`);
    // conntrack fails if the flows have ended meanwhile.
    for (const filter of new Set(filters))
      await runProgram("conntrack", ["--delete", ...toTarget, ...filter.split(" ")]).catch(() => undefined);
  }
}
