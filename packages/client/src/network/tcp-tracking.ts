import { writeFile } from "node:fs/promises";

import type { RecordedNetwork } from "./attachment.js";
import { neededRules } from "./firewall-rules.js";

/**
 * By default conntrack does not translate a TCP segment outside its window. The node or the caller then gets a segment
 * of a connection that it does not know, and resets the real one. Both ends still check the window themselves.
 */
export async function translateSegmentsOutsideWindow(
  networks: readonly Pick<RecordedNetwork, "attachment" | "result">[],
): Promise<void> {
  const rules = networks.flatMap(({ attachment, result }) =>
    attachment && result ? neededRules(attachment, result) : [],
  );
  if (!rules.some(({ portmap, masquerade }) => portmap.length + masquerade.length > 0)) return;
  // The allocations work without it, so a read-only /proc/sys must not stop them.
  await writeFile("/proc/sys/net/netfilter/nf_conntrack_tcp_be_liberal", "1").catch(() => undefined);
}
