import { runProgram } from "../network/run-program.js";
import { virtualAddresses } from "./firewall.js";

/** A line of `conntrack -L`. The groups are the address that the caller sends to, and the one that gets the packets. */
const FLOW = / dst=(\S+) .*? src=(\S+)/g;

/**
 * A UDP flow keeps its first target for as long as packets arrive, since no error tells the kernel that it has ended.
 * This deletes the flows whose target has left, so that their next packet gets another. @throws `networkFailed`
 */
export async function deleteStaleFlows(range: string, targets: ReadonlyMap<string, readonly string[]>): Promise<void> {
  const { address, mask } = virtualAddresses(range);
  const flows = await runProgram("conntrack", ["-L", "-p", "udp", "--orig-dst", address, "--mask-dst", mask]);
  const stale = [...flows.matchAll(FLOW)].filter(([, virtual = "", to = ""]) => !targets.get(virtual)?.includes(to));
  for (const filter of new Set(stale.map(([, virtual, to]) => `--orig-dst ${virtual} --reply-src ${to}`)))
    // conntrack fails if the flows have expired meanwhile.
    await runProgram("conntrack", ["-D", "-p", "udp", ...filter.split(" ")]).catch(() => undefined);
}
