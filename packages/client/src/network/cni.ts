import { execFile } from "node:child_process";
import * as path from "node:path";

import { isExecutable } from "@steppe/linux";
import { Mutex } from "@steppe/shared";

import { errors } from "../errors/index.js";
import {
  addressesOf,
  type Attachment,
  type AttachmentResult,
  type NetworkList,
  type PluginConfig,
} from "./attachment.js";
import { keepingLeasePosition } from "./bridge-addresses.js";
import {
  closePublishedPorts,
  guardLoopbackPorts,
  guardPublishedPorts,
  openPublishedPorts,
  removeLoopbackGuard,
  restoreMasquerade,
  type RuleKind,
} from "./firewall-rules.js";
import { announceAddresses, interfaceExists } from "./interface.js";
import {
  deletePortJumps,
  pluginMappings,
  runsForStaleFlows,
  type UdpFlowLookup,
  writePortRanges,
} from "./port-rules.js";
import { type RuleCopy, writeRuleCopies } from "./rule-copies.js";
import { PROGRAM_PATH } from "./run-program.js";
import { assertLeasesAreShared } from "./shared-bridge.js";
import { adjustTcpTracking } from "./tcp-tracking.js";

/** The versions of the CNI specification, oldest first. */
export const VERSIONS = ["0.1.0", "0.2.0", "0.3.0", "0.3.1", "0.4.0", "1.0.0", "1.1.0"];

/** Since CNI 0.4.0, plugins support CHECK, and DEL receives the result of ADD. */
const supportsCheck = ({ cniVersion }: NetworkList): boolean =>
  !VERSIONS.slice(0, VERSIONS.indexOf("0.4.0")).includes(cniVersion);

type ResultListener = (result: AttachmentResult) => Promise<void>;
type Operation = "ADD" | "CHECK" | "DEL";

/** Generous, because plugins wait for each other's locks and for that of iptables. */
const PLUGIN_TIMEOUT_MS = 60_000;
const ADD_ATTEMPTS = 3;
const OUTPUT_BYTES_MAX = 1024 * 1024;

/** Runs CNI plugins. The operation is passed in their environment, and the configuration on stdin. */
export class NetworkPlugins {
  /** Resolves when rules may be added. `FirewallWatch` sets it. */
  awaitFirewall: () => Promise<void> = () => Promise.resolve();
  readonly #directories: readonly string[];
  /** One operation runs at a time, because plugins share iptables chains and do not update them atomically. */
  readonly #mutex = new Mutex();

  /** `directories` are searched for plugins in this order. */
  constructor(directories: readonly string[]) {
    this.#directories = directories;
  }

  /** Checks that all plugins exist, so that a setup does not fail halfway. @throws `networkPluginMissing` */
  async assertInstalled(list: NetworkList): Promise<void> {
    for (const { type } of list.plugins) await this.#find(type);
  }

  /** Waits for other operations, because an interface exists before its lease. @throws `networkAbsent` */
  assertBridgeIsUsable(list: NetworkList): Promise<void> {
    return this.#mutex.run(() => assertLeasesAreShared(list));
  }

  /**
   * Creates the interface. `onResult` receives the result after each plugin, which `remove` needs in order to clean up
   * after an interrupted setup. @throws `networkPlugin`, `networkPluginMissing`, `networkFailed`
   */
  async add(attachment: Attachment, onResult: ResultListener = () => Promise.resolve()): Promise<AttachmentResult> {
    for (let attempt = 1; ; attempt++) {
      const results: AttachmentResult[] = [];
      try {
        const result = await this.#mutex.run(() => this.#addOnce(attachment, results, onResult));
        await this.deleteStaleFlows(attachment, result);
        return result;
      } catch (error) {
        // Retry, because another process on this machine may have been creating the same iptables chain.
        if (attempt === ADD_ATTEMPTS) throw error;
        await this.remove(attachment, results.at(-1)).catch(() => undefined);
      }
    }
  }

  async #addOnce(
    attachment: Attachment,
    results: AttachmentResult[],
    onResult: ResultListener,
  ): Promise<AttachmentResult> {
    for (const plugin of attachment.list.plugins) {
      await this.awaitFirewall();
      if (plugin.type === "portmap") await guardLoopbackPorts(attachment, results.at(-1) ?? {});
      const add = (): Promise<string> => this.#run("ADD", attachment, plugin, results.at(-1));
      const output = await (plugin.type === "bridge" ? keepingLeasePosition(attachment.list, add) : add());
      const result = parseResult(output, plugin.type);
      results.push(result);
      await onResult(result);
      if (plugin.type === "firewall") await guardPublishedPorts(attachment, result);
    }
    const result = results.at(-1) ?? {};
    await writePortRanges(attachment, result);
    await openPublishedPorts(attachment, result);
    adjustTcpTracking([{ attachment, result }]);
    // Not every kind of interface can do this, and iproute2 may be missing. Neighbors then find the address later.
    if (attachment.interfaceName !== "lo" && addressesOf(result).length > 0)
      await announceAddresses(attachment).catch(() => undefined);
    return result;
  }

  /**
   * Writes these kinds of firewall rules again, for an interface that is in use. Returns false if the interface has
   * been removed meanwhile. @throws the same as `add`
   */
  async restoreRules(attachment: Attachment, result: AttachmentResult, kinds: readonly RuleKind[]): Promise<boolean> {
    const lacksPorts = kinds.includes("portmap") || kinds.includes("portRanges");
    const exists = await this.#mutex.run(async () => {
      if (!(await interfaceExists(attachment))) return false;
      await guardLoopbackPorts(attachment, result);
      if (kinds.includes("masquerade")) await restoreMasquerade(attachment, result);
      // These two plugins only add the rules that they do not find.
      const types: readonly string[] = kinds.filter((kind) => kind === "firewall" || kind === "portmap");
      for (const plugin of attachment.list.plugins) {
        if (types.includes(plugin.type)) await this.#run("ADD", attachment, plugin, result);
        if (plugin.type === "firewall") await guardPublishedPorts(attachment, result);
      }
      if (lacksPorts) await writePortRanges(attachment, result);
      await openPublishedPorts(attachment, result);
      return true;
    });
    if (exists && lacksPorts) await this.deleteStaleFlows(attachment, result);
    return exists;
  }

  /** Call this when the chains that these interfaces share are complete. @throws `networkFailed` */
  async restoreCopies(copies: readonly RuleCopy[]): Promise<void> {
    await this.#mutex.run(async () => {
      const existing: RuleCopy[] = [];
      for (const copy of copies) if (await interfaceExists(copy.attachment)) existing.push(copy);
      await writeRuleCopies(existing);
    });
  }

  /** Removes the rules of all the interface's ports, and leaves it in use. @throws the same as `add` */
  unmapPorts(attachment: Attachment, result: AttachmentResult): Promise<void> {
    return this.#mutex.run(async () => {
      await closePublishedPorts(attachment, result);
      await deletePortJumps(attachment, result);
      for (const plugin of attachment.list.plugins)
        if (plugin.type === "portmap")
          await this.#run("DEL", attachment, plugin, supportsCheck(attachment.list) ? result : undefined);
      await removeLoopbackGuard(attachment, result);
    });
  }

  /** A failure is ignored, as portmap itself does: the ports work for all new flows. */
  async deleteStaleFlows(
    attachment: Attachment,
    result: AttachmentResult,
    written: RuleKind = "portRanges",
    lookUp?: UdpFlowLookup,
  ): Promise<void> {
    const portmap = attachment.list.plugins.find(({ type }) => type === "portmap");
    if (!portmap) return;
    for (const run of await runsForStaleFlows(attachment, result, written, lookUp))
      await this.#mutex.run(async () => {
        if (await interfaceExists(attachment))
          await this.#run("ADD", attachment, portmap, run.result, run.portMappings).catch(() => undefined);
      });
  }

  /** Checks that the interface is still as it was created. @throws the same as `add` */
  async check(attachment: Attachment, result: AttachmentResult): Promise<void> {
    if (attachment.list.disableCheck || !supportsCheck(attachment.list)) return;
    // Up to version 1.2, portmap checks for IPv6 rules that it never created (containernetworking/plugins, issue 819).
    // `FirewallWatch` repairs the rules of both plugins.
    const checkable = attachment.list.plugins.filter(({ type }) => type !== "portmap" && type !== "firewall");
    for (const plugin of checkable) await this.#run("CHECK", attachment, plugin, result);
  }

  /** Removes the interface, in whatever state it is. Runs all plugins even if one fails. @throws the first failure */
  remove(attachment: Attachment, result: AttachmentResult | undefined): Promise<void> {
    const previous = supportsCheck(attachment.list) ? result : undefined;
    return this.#mutex.run(async () => {
      const failures: unknown[] = [];
      if (result) await prepareRemoval(attachment, result).catch((error: unknown) => failures.push(error));
      for (const plugin of [...attachment.list.plugins].reverse())
        await this.#run("DEL", attachment, plugin, previous).catch((error: unknown) => failures.push(error));
      if (failures.length > 0) throw failures[0] as Error;
      if (result) await removeLoopbackGuard(attachment, result);
    });
  }

  async #run(
    operation: Operation,
    attachment: Attachment,
    plugin: PluginConfig,
    previous: AttachmentResult | undefined,
    portMappings = pluginMappings(attachment),
  ): Promise<string> {
    const file = await this.#find(plugin.type);
    const environment = {
      PATH: PROGRAM_PATH,
      CNI_COMMAND: operation,
      CNI_CONTAINERID: attachment.containerId,
      CNI_NETNS: attachment.namespace,
      CNI_IFNAME: attachment.interfaceName,
      CNI_ARGS: attachment.args,
      CNI_PATH: this.#directories.join(":"),
    };
    const input = JSON.stringify(pluginInput({ ...attachment, portMappings }, plugin, previous));
    return await new Promise((resolve, reject) => {
      const options = {
        env: environment,
        timeout: PLUGIN_TIMEOUT_MS,
        killSignal: "SIGKILL",
        maxBuffer: OUTPUT_BYTES_MAX,
      } as const;
      const child = execFile(file, options, (error, stdout, stderr) => {
        if (!error) return resolve(stdout);
        const reason = reasonOf(stdout) ?? (stderr.trim() || error.message);
        reject(errors.networkPlugin({ plugin: plugin.type, operation, reason }, error));
      });
      // Ignore EPIPE: a plugin that exits without reading its input reports the reason itself.
      child.stdin?.on("error", () => undefined);
      child.stdin?.end(input);
    });
  }

  async #find(type: string): Promise<string> {
    for (const directory of this.#directories) {
      const file = path.join(directory, path.basename(type));
      if (await isExecutable(file)) return file;
    }
    throw errors.networkPluginMissing({ plugin: type, directories: this.#directories.join(":") });
  }
}

async function prepareRemoval(attachment: Attachment, result: AttachmentResult): Promise<void> {
  await closePublishedPorts(attachment, result);
  await deletePortJumps(attachment, result);
  // With iptables 1.8.9, older plugins fail if a reload has deleted their chain, and leave their other rules behind.
  if (await interfaceExists(attachment)) await restoreMasquerade(attachment, result);
}

/**
 * Builds a plugin's stdin: its configuration, the runtime values that it asks for, and the previous plugin's result.
 */
export function pluginInput(
  { list, portMappings }: Attachment,
  { capabilities, ...plugin }: PluginConfig,
  previous: AttachmentResult | undefined,
): object {
  return {
    ...plugin,
    cniVersion: list.cniVersion,
    name: list.name,
    ...(capabilities?.["portMappings"] && { runtimeConfig: { portMappings } }),
    ...(previous && { prevResult: previous }),
  };
}

function parseResult(output: string, plugin: string): AttachmentResult {
  try {
    return JSON.parse(output) as AttachmentResult;
  } catch (error) {
    throw errors.networkPlugin({ plugin, operation: "ADD", reason: "its output is not valid JSON" }, error);
  }
}

/** A failing plugin prints `{code, msg, details}` to stdout. */
function reasonOf(output: string): string | undefined {
  try {
    const { msg, details } = JSON.parse(output) as { msg?: string; details?: string };
    return msg && (details ? `${msg}: ${details}` : msg);
  } catch {
    return undefined;
  }
}
