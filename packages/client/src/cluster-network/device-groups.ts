// A firewall that is loaded from a saved file has permissions that were withdrawn since, and those of an address's
// earlier owner. So each interface has a digest of its rules as its device group, which no reload changes, and the
// rules drop the packets of an interface with another digest. Group 0, that of a new interface, passes any rules.
import { routedVeths } from "@steppe/linux";
import { VXLAN_DEVICE } from "@steppe/structs";

import { saveRules } from "../network/iptables.js";
import { runProgram } from "../network/run-program.js";
import type { RuleDigests } from "./firewall.js";
import { deviceGroupsOf, type LinkState, listLinks } from "./links.js";

type Change = readonly [device: string, group: number];

export class DeviceGroups {
  /** By device. One that is missing has group 0. */
  #known: Map<string, number> | undefined;

  distrust(): void {
    this.#known = undefined;
  }

  /** Takes the groups from what has just been read. */
  adopt({ links }: LinkState): void {
    this.#known = deviceGroupsOf(links);
  }

  /** Call this before new rules are written, so that the change drops no packet. @throws `networkFailed` */
  async prepare(digests: RuleDigests): Promise<void> {
    const changes = (await this.#changes(digests)).filter(([device]) => this.#known?.get(device));
    if (changes.length === 0) return;
    // An interface that the present rules keep closed must stay so until they are replaced.
    const accepted = new Set((await saveRules("iptables")).match(/(?<=-group )0x\w+/g)?.map(Number));
    await this.#set(
      changes.map(([device, group]) => [device, accepted.has(this.#known?.get(device) ?? 0) ? 0 : group]),
    );
  }

  /** Call this after the rules are written, and for a new interface. @throws `networkFailed` */
  async sync(digests: RuleDigests): Promise<void> {
    await this.#set(await this.#changes(digests));
  }

  async #changes({ peers, members }: RuleDigests): Promise<Change[]> {
    const known = (this.#known ??= deviceGroupsOf(await listLinks()));
    const veths = routedVeths().map(({ device, address }): Change => [device, members.get(address) ?? 0]);
    return [[VXLAN_DEVICE, peers] as const, ...veths].filter(([device, group]) => group && known.get(device) !== group);
  }

  async #set(changes: readonly Change[]): Promise<void> {
    if (changes.length === 0) return;
    for (const change of changes) this.#known?.set(...change);
    const commands = changes.map(([device, group]) => `link set dev ${device} group ${group}\n`);
    // An interface may have been deleted meanwhile.
    await runProgram("ip", ["-force", "-batch", "-"], commands.join("")).catch(() => this.distrust());
  }
}
