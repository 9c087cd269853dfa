import { execFile } from "node:child_process";
import * as path from "node:path";

import { isExecutable } from "@steppe/linux";

import { errors } from "../errors/index.js";

/** A plugin's part of a network's configuration; what it means beyond these fields is the plugin's business. */
export interface PluginConfig {
  readonly type: string;
  /** What of the attachment the plugin wants to be told, such as `portMappings`. */
  readonly capabilities?: Readonly<Record<string, boolean>>;
  readonly [field: string]: unknown;
}

/** A network: plugins that do its work one after the other (cni.dev/docs/spec, section 1). */
export interface NetworkList {
  readonly cniVersion: string;
  readonly name: string;
  readonly disableCheck?: boolean;
  readonly plugins: readonly PluginConfig[];
}

export interface PortMapping {
  readonly hostPort: number;
  readonly containerPort: number;
  readonly protocol: "tcp" | "udp";
  /** Only what is sent to this address of the machine is mapped; any address without it. */
  readonly hostIP?: string;
}

/** One interface of one namespace. Plain data: whoever takes it down says exactly what was said when it was made. */
export interface Attachment {
  readonly list: NetworkList;
  readonly containerId: string;
  /** The namespace's file. */
  readonly namespace: string;
  readonly interfaceName: string;
  /** `KEY=value;KEY=value`. */
  readonly args: string;
  readonly portMappings: readonly PortMapping[];
}

/** What the plugins have made; handed back to them as it came. */
export interface AttachmentResult {
  readonly interfaces?: readonly { readonly name: string; readonly sandbox?: string }[];
  /** `address` is in CIDR notation. */
  readonly ips?: readonly { readonly address: string; readonly interface?: number }[];
  /** The same in versions before 0.3.0. */
  readonly ip4?: { readonly ip?: string };
  readonly ip6?: { readonly ip?: string };
  readonly dns?: {
    readonly nameservers?: readonly string[];
    readonly search?: readonly string[];
    readonly options?: readonly string[];
  };
}

/** The addresses inside, without their masks. */
export function addressesOf({ ips = [], ip4, ip6 }: AttachmentResult): string[] {
  const networks = [...ips.map(({ address }) => address), ip4?.ip, ip6?.ip];
  return networks.flatMap((network) => network?.split("/")[0] || []);
}

/** Versions of the specification that exist, in their order. */
export const VERSIONS = ["0.1.0", "0.2.0", "0.3.0", "0.3.1", "0.4.0", "1.0.0", "1.1.0"];

/** From 0.4.0 on plugins can be asked to CHECK, and are shown at the end what they have made. */
const isChecked = ({ cniVersion }: NetworkList): boolean =>
  !VERSIONS.slice(0, VERSIONS.indexOf("0.4.0")).includes(cniVersion);

type Made = (result: AttachmentResult) => Promise<void>;
type Operation = "ADD" | "CHECK" | "DEL";

/** Plugins wait for each other's locks, and for iptables'. */
const PLUGIN_MS = 60_000;
const ADD_ATTEMPTS = 3;
const OUTPUT_BYTES_MAX = 1024 * 1024;
/** They run iptables, which a service's own PATH may not lead to. */
export const PROGRAM_PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/** Runs network plugins by the Container Network Interface: the operation is in their environment, the configuration on their input. */
export class NetworkPlugins {
  readonly #directories: readonly string[];
  #last: Promise<unknown> = Promise.resolve();

  /** Where the plugins are looked for, in turn. */
  constructor(directories: readonly string[]) {
    this.#directories = directories;
  }

  /** @throws `networkPluginMissing`: better before anything is made than amidst it */
  async assertThere(list: NetworkList): Promise<void> {
    for (const { type } of list.plugins) await this.#find(type);
  }

  /**
   * Makes the interface. `made` is told what there is after each plugin: without it `remove` does not find everything, should this be broken off.
   * @throws `networkPlugin`, `networkPluginMissing`
   */
  async add(attachment: Attachment, made: Made = () => Promise.resolve()): Promise<AttachmentResult> {
    for (let attempt = 1; ; attempt++) {
      const results: AttachmentResult[] = [];
      try {
        return await this.#inTurn(() => this.#addOnce(attachment, results, made));
      } catch (error) {
        // Others on this machine use the same plugins, and may have been making the same chain at that moment.
        if (attempt === ADD_ATTEMPTS) throw error;
        await this.remove(attachment, results.at(-1)).catch(() => undefined);
      }
    }
  }

  async #addOnce(attachment: Attachment, results: AttachmentResult[], made: Made): Promise<AttachmentResult> {
    for (const plugin of attachment.list.plugins) {
      const output = await this.#run("ADD", attachment, plugin, results.at(-1));
      const result = parseResult(output, plugin.type);
      results.push(result);
      await made(result);
    }
    return results.at(-1) ?? {};
  }

  /** Whether it still is as it was made. @throws as `add` */
  async check(attachment: Attachment, result: AttachmentResult): Promise<void> {
    if (attachment.list.disableCheck || !isChecked(attachment.list)) return;
    // Up to its version 1.2 portmap looks for IPv6 rules that it never made (containernetworking/plugins, issue 819).
    const able = attachment.list.plugins.filter(({ type }) => type !== "portmap");
    for (const plugin of able) await this.#run("CHECK", attachment, plugin, result);
  }

  /** Takes down what is there of it, in any state: all plugins are asked, whatever one of them says. @throws as `add`, for the first failure */
  remove(attachment: Attachment, result: AttachmentResult | undefined): Promise<void> {
    const shown = isChecked(attachment.list) ? result : undefined;
    return this.#inTurn(async () => {
      const failures: unknown[] = [];
      for (const plugin of [...attachment.list.plugins].reverse())
        await this.#run("DEL", attachment, plugin, shown).catch((error: unknown) => failures.push(error));
      if (failures.length > 0) throw failures[0] as Error;
    });
  }

  /** Plugins share chains of rules and look before they write: those of one agent never run at the same time. */
  #inTurn<T>(work: () => Promise<T>): Promise<T> {
    const turn = this.#last.then(work);
    this.#last = turn.catch(() => undefined);
    return turn;
  }

  async #run(
    operation: Operation,
    attachment: Attachment,
    plugin: PluginConfig,
    previous: AttachmentResult | undefined,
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
    const input = JSON.stringify(pluginInput(attachment, plugin, previous));
    return await new Promise((resolve, reject) => {
      const options = {
        env: environment,
        timeout: PLUGIN_MS,
        killSignal: "SIGKILL",
        maxBuffer: OUTPUT_BYTES_MAX,
      } as const;
      const child = execFile(file, options, (error, stdout, stderr) => {
        if (!error) return resolve(stdout);
        const reason = reasonOf(stdout) ?? (stderr.trim() || error.message);
        reject(errors.networkPlugin({ plugin: plugin.type, operation, reason }, error));
      });
      // A plugin that ends without reading its input says why by its exit.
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

/** A plugin's own configuration, with what it wants to know of the attachment and what its predecessors have made. */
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
    throw errors.networkPlugin({ plugin, operation: "ADD", reason: "its answer is no JSON" }, error);
  }
}

/** A failing plugin says `{code, msg, details}` on its output. */
function reasonOf(output: string): string | undefined {
  try {
    const { msg, details } = JSON.parse(output) as { msg?: string; details?: string };
    return msg && (details ? `${msg}: ${details}` : msg);
  } catch {
    return undefined;
  }
}
