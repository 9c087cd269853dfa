import { createHash } from "node:crypto";
import { once } from "node:events";
import { accessSync, constants, existsSync, readdirSync } from "node:fs";
import { mkdir, rm } from "node:fs/promises";
import { createServer } from "node:net";
import { hostname } from "node:os";
import { dirname, join, resolve } from "node:path";
import { isDeepStrictEqual } from "node:util";

import {
  type Configuration,
  type ConfigurationFile,
  configurationFiles,
  loadConfiguration,
  machineAddresses,
  mergeConfiguration,
  parseConfiguration,
  resolveConfiguration,
} from "@steppe/agent/configuration";
import { MachineFiles } from "@steppe/agent/machine-setup";
import { isRecord } from "@steppe/shared";
import { writeDurably } from "@steppe/shared/small-file";

import { errors } from "../../errors.js";
import type { Flags } from "../../flags.js";
import { configurationText, type MachinePlan } from "./configuration-text.js";
import { setupErrors } from "./errors.js";

export const PACKAGE_CONFIG_DIR = "/etc/steppe.d";
/** The content of the package's steppe.hcl, which a machine of a cluster does not need. */
const PACKAGE_DEFAULT = {
  data_dir: "/var/lib/steppe",
  bind_addr: "127.0.0.1",
  server: { enabled: true, bootstrap_expect: 1 },
  client: { enabled: true },
};
/** The name sorts first, so the operator's files override it. */
const OWN_FILE = "00-cluster.hcl";
/** What a data directory contains before an agent has run with it. */
const BEFORE_FIRST_START = /^(tls|lock|format\.json|node-id|owner\.pid|advertised-address\.json|lost\+found|.*\.tmp)$/;
/** The settings that the operator's files must not override. */
const REQUIRED = [
  "region",
  "acl.enabled",
  "tls.managed",
  "server.enabled",
  "server.bootstrap_expect",
  "server.encrypt",
];
const SETTING_OF_FLAG = {
  name: "name",
  region: "region",
  dc: "datacenter",
  "data-dir": "data_dir",
  advertise: "advertise.http",
  "certificate-ttl": "tls.certificate_ttl",
  "dns-name": "tls.dns_name",
};

/** The configuration and the data of the machine on which the command runs. */
export class LocalMachine {
  readonly configDir: string;
  readonly configFile: string;
  readonly dataDir: string;
  readonly files: MachineFiles;
  /** The file that an earlier run has written. */
  readonly earlier: ConfigurationFile | undefined;
  readonly #flags: Flags;
  readonly #operatorsFiles: readonly string[];
  readonly #operators: ConfigurationFile;
  readonly #packageFile: string | undefined;

  /** @throws if a file is invalid, or if the user could not write the files */
  constructor(flags: Flags) {
    this.#flags = flags;
    this.configDir = configDirOf(flags);
    this.configFile = join(this.configDir, OWN_FILE);
    checkWritable(this.configDir);
    const paths = existsSync(this.configDir) ? configurationFiles(this.configDir) : [];
    const isDefault = (path: string): boolean =>
      JSON.stringify(loadConfiguration(path)) === JSON.stringify(PACKAGE_DEFAULT);
    this.#packageFile = paths.find((path) => path.endsWith("/steppe.hcl") && isDefault(path));
    this.#operatorsFiles = paths.filter((path) => path !== this.configFile && path !== this.#packageFile);
    this.#operators = this.#operatorsFiles.map(loadConfiguration).reduce(mergeConfiguration, {});
    this.earlier = paths.includes(this.configFile) ? loadConfiguration(this.configFile) : undefined;
    this.dataDir = resolve(this.choice("data-dir") ?? this.earlier?.data_dir ?? PACKAGE_DEFAULT.data_dir);
    checkWritable(this.dataDir);
    this.files = new MachineFiles(this.dataDir);
  }

  /** Whether an agent has run with the data directory. */
  get hasData(): boolean {
    return existsSync(this.dataDir) && readdirSync(this.dataDir).some((name) => !BEFORE_FIRST_START.test(name));
  }

  /** The value of a flag, or of its setting in the operator's files. @throws if they differ */
  choice(flag: keyof typeof SETTING_OF_FLAG): string | undefined {
    const key = SETTING_OF_FLAG[flag];
    const [given, written] = [this.#flags.text(flag), valueAt(this.#operators, key) as string | undefined];
    if (given !== undefined && written !== undefined && given !== written) throw this.#conflict(key);
    return given ?? written;
  }

  /** The part of a plan that depends only on this machine. */
  basePlan(address: string): Pick<MachinePlan, "name" | "dataDir" | "address" | "networkInterface"> {
    const networkInterface = machineAddresses().find((own) => own.address === address)?.name;
    return { name: this.choice("name") ?? hostname(), dataDir: this.dataDir, address, networkInterface };
  }

  /** The configuration with which the agent would run. @throws if it is invalid, or a file contradicts the plan */
  preview(plan: MachinePlan): Configuration {
    for (const flag of ["name", "region", "dc"] as const) {
      const value = this.#flags.text(flag);
      if (value !== undefined && !/^[\w.-]{1,128}$/.test(value))
        throw errors.flagValue({ flag, value, expected: "letters, digits, dots, hyphens and underscores" });
    }
    const own = parseConfiguration(configurationText(plan), this.configFile);
    const merged = mergeConfiguration(own, this.#operators);
    for (const key of REQUIRED)
      if ((valueAt(merged, key) || false) !== (valueAt(own, key) || false)) throw this.#conflict(key);
    const configuration = resolveConfiguration(merged, { dev: false });
    if (configuration.bind.http.host.startsWith("127.") && !plan.address.startsWith("127."))
      throw this.#conflict("bind_addr");
    return configuration;
  }

  #conflict(key: string): Error {
    const path = this.#operatorsFiles.findLast((file) => valueAt(loadConfiguration(file), key) !== undefined);
    return setupErrors.conflictingSetting({ path: path ?? this.configDir, key });
  }

  /** The configuration of a machine that is set up already. @throws if a flag asks for another one */
  current(): Configuration {
    const merged = mergeConfiguration(this.earlier ?? {}, this.#operators);
    for (const [flag, key] of Object.entries(SETTING_OF_FLAG)) {
      const given = flag === "data-dir" ? this.dataDir : this.#flags.text(flag);
      if (given !== undefined && given !== valueAt(merged, key))
        throw setupErrors.alreadyConfigured({ flag, path: this.configFile });
    }
    return resolveConfiguration(merged, { dev: false });
  }

  /** The plan that an earlier run has written. @throws if the file has more, which a new plan would lose */
  earlierPlan(): MachinePlan {
    const { earlier, configFile: path, dataDir } = this;
    if (earlier?.tls === undefined || !existsSync(dirname(this.files.keyFile))) throw setupErrors.notSetUp();
    const text = (key: string): string => (valueAt(earlier, key) as string | undefined) ?? "";
    const isFirst = earlier.server?.bootstrap_expect === 1;
    const plan: MachinePlan = {
      name: text("name"),
      region: text("region"),
      datacenter: text("datacenter"),
      dataDir,
      address: text("advertise.http"),
      networkInterface: text("client.network_interface") || undefined,
      nodePool: text("client.node_pool"),
      servers: (valueAt(earlier, earlier.server ? "server.retry_join" : "client.servers") ?? []) as string[],
      server: earlier.server && {
        isFirst,
        gossipKey: text("server.encrypt"),
        certificateTtl: text("tls.certificate_ttl") || "24h",
        dnsName: text("tls.dns_name"),
      },
    };
    // 0.2.0 has not written this setting.
    const completed = mergeConfiguration({ client: { bind_dynamic_ports: true } }, earlier);
    const keys = differingKeys(completed, parseConfiguration(configurationText(plan), path));
    if (keys.length > 0) throw setupErrors.editedFile({ path, keys: keys.join(", ") });
    return plan;
  }

  /** Replaces the file in one step, so that an interrupted reset still finds a plan. */
  reconfigure(plan: MachinePlan): Promise<void> {
    return writeDurably(this.configFile, configurationText(plan));
  }

  /** With the package's file, or one from before a reset, an agent would start a cluster of its own. */
  async removeConfiguration(): Promise<void> {
    if (this.#packageFile !== undefined) await rm(this.#packageFile, { force: true });
    // A second run must find the same data directory.
    if (this.earlier !== undefined) await writeDurably(this.configFile, `data_dir = ${JSON.stringify(this.dataDir)}\n`);
  }

  /**
   * Lets the first machine run Compose files on its public address. It sends no packet to a later machine, unless that
   * one allows it too. The setting has its own file, which a reset leaves alone.
   */
  async allowOwnPublicAddress(): Promise<void> {
    if (valueAt(this.#operators, "client.cluster_network") !== undefined) return;
    const comment =
      "# Written by `steppe cluster init`, so that a single machine with a public address runs Compose files.";
    const text = `${comment}\nclient {\n  cluster_network {\n    allow_public = true\n  }\n}\n`;
    await writeDurably(join(this.configDir, "01-public-address.hcl"), text);
  }

  async configure(plan: MachinePlan): Promise<void> {
    await mkdir(this.configDir, { recursive: true, mode: 0o750 });
    await this.removeConfiguration();
    await this.reconfigure(plan);
  }
}

const configDirOf = (flags: Flags): string => resolve(flags.text("config-dir") ?? PACKAGE_CONFIG_DIR);

/** Runs one command at a time on a machine. The lock is an abstract socket, which ends with a killed process. */
export async function withLocalMachine<T>(flags: Flags, use: (machine: LocalMachine) => Promise<T>): Promise<T> {
  if (process.platform !== "linux") throw setupErrors.needsLinux();
  const lock = createServer((socket) => socket.destroy());
  const name = createHash("sha256").update(configDirOf(flags)).digest("hex");
  await once(lock.listen(`\0steppe-setup-${name}`), "listening").catch((error: unknown) => {
    throw setupErrors.alreadyRunning({}, error);
  });
  try {
    return await use(new LocalMachine(flags));
  } finally {
    lock.close();
  }
}

const valueAt = (file: ConfigurationFile, key: string): unknown =>
  key.split(".").reduce<unknown>((block, name) => (isRecord(block) ? block[name] : undefined), file);

/** The settings of `a` that `b` lacks, or has with another value. */
function differingKeys(a: unknown, b: unknown, path: readonly string[] = []): string[] {
  if (!isRecord(a) || !isRecord(b)) return isDeepStrictEqual(a, b) ? [] : [path.join(".")];
  return Object.keys(a).flatMap((key) => differingKeys(a[key], b[key], [...path, key]));
}

/** Checks that the file or directory can be changed, or created if it does not exist. */
export function checkWritable(path: string): void {
  if (!existsSync(path)) return checkWritable(dirname(path));
  try {
    accessSync(path, constants.W_OK);
  } catch (error) {
    throw setupErrors.notWritable({ path }, error);
  }
}
