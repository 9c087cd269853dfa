// The plugins need about a second to write one allocation's rules again, one allocation after the other. So after a
// reload of the firewall they run for the first, which restores the shared chains. The others get their own rules back
// together, from the last output of `iptables-save` that had them.
import { appendTo } from "@steppe/shared";

import { addressesOf, type Attachment, type AttachmentResult } from "./attachment.js";
import { chainName, LOOPBACK_PORTS } from "./firewall-rules.js";
import { changeRules, FAMILIES, type Family, saveRules, tableOf } from "./iptables.js";

export interface RuleCopy {
  readonly attachment: Attachment;
  readonly result: AttachmentResult;
  readonly saved: Partial<Record<Family, string>>;
}

/** Each pattern finds the allocation's address or chain in a line. `nat` is last, because it opens the ports. */
const OWNERS = {
  raw: new RegExp(`^-A PREROUTING .*${LOOPBACK_PORTS}([\\d.]+)`),
  filter: /^-A CNI-FORWARD -[sd] (\S+)\//,
  nat: /(?:^:|^-A | -j )(CNI-(?:DN-)?[\da-f]{21,24})\b/,
};

/** Lines by table and owner. */
type RuleIndex = ReadonlyMap<string, readonly string[]>;

function indexRules(saved: string): RuleIndex {
  const index = new Map<string, string[]>();
  for (const [table, pattern] of Object.entries(OWNERS))
    for (const line of tableOf(saved, table).split("\n")) {
      const [, owner] = pattern.exec(line) ?? [];
      if (owner !== undefined) appendTo(index, `${table} ${owner}`, line);
    }
  return index;
}

/** Leaves an address or chain that still has some of its rules to the plugins. @throws `networkFailed` */
export async function writeRuleCopies(copies: readonly RuleCopy[]): Promise<void> {
  for (const family of FAMILIES) {
    const texts = new Set(copies.flatMap(({ saved }) => saved[family] ?? []));
    if (texts.size === 0) continue;
    const earlier = new Map([...texts].map((text) => [text, indexRules(text)]));
    const present = indexRules(await saveRules(family));
    const lostLines = (table: string, { attachment, result, saved }: RuleCopy): string[] =>
      [...addressesOf(result), chainName("CNI-", attachment), chainName("CNI-DN-", attachment)]
        .map((owner) => `${table} ${owner}`)
        .filter((key) => !present.get(key)?.some((line) => line.startsWith("-A ")))
        .flatMap((key) => earlier.get(saved[family] ?? "")?.get(key) ?? []);
    const tables = Object.keys(OWNERS)
      .map((table) => [table, copies.flatMap((copy) => lostLines(table, copy))] as const)
      .filter(([, lines]) => lines.length > 0);
    if (tables.length > 0) await changeRules(family, Object.fromEntries(tables));
  }
}
