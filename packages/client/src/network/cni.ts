import { execFile } from "node:child_process";
import * as path from "node:path";

import { isExecutable } from "@steppe/linux";

import { errors } from "../errors/index.js";

/** One plugin's part of a network configuration. Other fields are passed to the plugin unchanged. */
export interface PluginConfig {
  readonly type: string;
  /** The runtime values that the plugin wants to receive, such as `portMappings`. */
  readonly capabilities?: Readonly<Record<string, boolean>>;
  readonly [field: string]: unknown;
}

/** A network configuration: a chain of plugins that run in order (cni.dev/docs/spec, section 1). */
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
  /** Maps the port only on this address of the host. By default it is mapped on all. */
  readonly hostIP?: string;
}

/** One interface in one namespace. It is plain data, because DEL must get exactly the same parameters as ADD. */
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

/** The result of ADD. It is passed back to the plugins unchanged. */
export interface AttachmentResult {
  readonly interfaces?: readonly { readonly name: string; readonly sandbox?: string }[];
  /** `address` is in CIDR notation. */
  readonly ips?: readonly { readonly address: string; readonly interface?: number }[];
  /** Replaces `ips` in CNI versions before 0.3.0. */
  readonly ip4?: { readonly ip?: string };
  readonly ip6?: { readonly ip?: string };
  readonly dns?: {
    readonly nameservers?: readonly string[];
    readonly search?: readonly string[];
    readonly options?: readonly string[];
  };
}

/** The addresses inside the namespace, without prefix lengths. */
export function addressesOf({ ips = [], ip4, ip6 }: AttachmentResult): string[] {
  const networks = [...ips.map(({ address }) => address), ip4?.ip, ip6?.ip];
  return networks.flatMap((network) => network?.split("/")[0] || []);
}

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
/** The PATH for plugins. They run iptables, which may not be in the PATH of a system service. */
export const PROGRAM_PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/** Runs CNI plugins. The operation is passed in their environment, and the configuration on stdin. */
export class NetworkPlugins {
  readonly #directories: readonly string[];
  #last: Promise<unknown> = Promise.resolve();

  /** `directories` are searched for plugins in this order. */
  constructor(directories: readonly string[]) {
    this.#directories = directories;
  }

  /** Checks that all plugins exist, so that a setup does not fail halfway. @throws `networkPluginMissing` */
  async assertInstalled(list: NetworkList): Promise<void> {
    for (const { type } of list.plugins) await this.#find(type);
  }

  /**
   * Creates the interface. `onResult` receives the result after each plugin, which `remove` needs in order to clean up
   * after an interrupted setup. @throws `networkPlugin`, `networkPluginMissing`
   */
  async add(attachment: Attachment, onResult: ResultListener = () => Promise.resolve()): Promise<AttachmentResult> {
    for (let attempt = 1; ; attempt++) {
      const results: AttachmentResult[] = [];
      try {
        return await this.#serialized(() => this.#addOnce(attachment, results, onResult));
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
      const output = await this.#run("ADD", attachment, plugin, results.at(-1));
      const result = parseResult(output, plugin.type);
      results.push(result);
      await onResult(result);
    }
    return results.at(-1) ?? {};
  }

  /** Checks that the interface is still as it was created. @throws the same as `add` */
  async check(attachment: Attachment, result: AttachmentResult): Promise<void> {
    if (attachment.list.disableCheck || !supportsCheck(attachment.list)) return;
    // Up to version 1.2, portmap checks for IPv6 rules that it never created (containernetworking/plugins, issue 819).
    const checkable = attachment.list.plugins.filter(({ type }) => type !== "portmap");
    for (const plugin of checkable) await this.#run("CHECK", attachment, plugin, result);
  }

  /** Removes the interface, in whatever state it is. Runs all plugins even if one fails. @throws the first failure */
  remove(attachment: Attachment, result: AttachmentResult | undefined): Promise<void> {
    const previous = supportsCheck(attachment.list) ? result : undefined;
    return this.#serialized(async () => {
      const failures: unknown[] = [];
      for (const plugin of [...attachment.list.plugins].reverse())
        await this.#run("DEL", attachment, plugin, previous).catch((error: unknown) => failures.push(error));
      if (failures.length > 0) throw failures[0] as Error;
    });
  }

  /** Runs one operation at a time, because plugins share iptables chains and do not update them atomically. */
  #serialized<T>(work: () => Promise<T>): Promise<T> {
    const result = this.#last.then(work);
    this.#last = result.catch(() => undefined);
    return result;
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
