import { generateKeyPairSync, randomBytes } from "node:crypto";
import { existsSync } from "node:fs";
import { mkdir } from "node:fs/promises";
import { isIP, isIPv4 } from "node:net";
import { homedir } from "node:os";
import { dirname, join, resolve } from "node:path";

import {
  advertisableAddresses,
  type Configuration,
  isPrivateAddress,
  machineAddresses,
} from "@steppe/agent/configuration";
import { publicKeyText } from "@steppe/agent/machine-setup";
import { splitAddress } from "@steppe/api";
import { writeDurably } from "@steppe/shared/small-file";

import type { Connection } from "../../connection.js";
import { errors } from "../../errors.js";
import { refuseDash } from "../../file.js";
import type { Invocation } from "../../invocation.js";
import { readPrivateKey } from "../keyring/recovery-key.js";
import type { MachinePlan } from "./configuration-text.js";
import { setupErrors } from "./errors.js";
import { hostWarnings, isPublicIPv4, WIREGUARD_GUIDE } from "./host-checks.js";
import { startLocalAgent, stopService } from "./local-agent.js";
import { checkWritable, LocalMachine, withLocalMachine } from "./local-machine.js";
import { withPortsOpen } from "./ports.js";
import { resetToFirstServer } from "./reset.js";
import { newJoinToken } from "./tokens.js";

/** Before this program was written. An authority from such a date may have expired once the clock is right. */
const YEAR_MIN = 2025;

/** Makes this machine the first server and node. Every step can be repeated, so a second run completes the first. */
export const initCluster = (invocation: Invocation): Promise<number> =>
  withLocalMachine(invocation.flags, (machine) => initMachine(invocation, machine));

async function initMachine(invocation: Invocation, machine: LocalMachine): Promise<number> {
  const { flags, out } = invocation;
  if (new Date().getUTCFullYear() < YEAR_MIN) throw setupErrors.wrongDate({ date: new Date().toISOString() });
  if (flags.switch("reset")) return prepareRestore(invocation, machine);
  refuseDash(flags.text("recovery-key"), "-recovery-key");
  const keyFile = resolve(flags.text("recovery-key") ?? join(homedir(), "steppe-recovery.key"));
  if (existsSync(keyFile)) readPrivateKey(keyFile);
  else checkWritable(keyFile);
  const configuration = await configureFirstServer(invocation, machine);
  for (const warning of hostWarnings(configuration)) invocation.note(warning);
  const api = await startLocalAgent(invocation, machine, configuration);
  if (api === undefined) return 0;
  await ensureRecoveryKey(api, keyFile);

  out.line(`\n${configuration.name} is the first server and node: https://${configuration.advertise.http}/ui/`);
  if (existsSync(keyFile)) out.line(`Move the recovery key ${keyFile} off this machine: a restore needs it.`);
  if (isPublicIPv4(splitAddress(configuration.advertise.http).host))
    out.line(`Its address is public. Before you add machines, connect them with WireGuard: ${WIREGUARD_GUIDE}`);
  const servers = (await api.request("getRaftConfiguration")).Servers?.length ?? 1;
  if (servers < 3) {
    const token = await newJoinToken(api, { Role: "server", UsesMax: 3 - servers });
    out.line(
      `\nFor three servers, run this on ${servers === 1 ? "two more machines" : "one more machine"} within an hour:`,
    );
    out.line(`\n  steppe cluster join ${token}`);
  }
  out.line("\nTo add a machine that only runs jobs, run this on it within an hour:");
  out.line(`\n  steppe cluster join ${await newJoinToken(api, { Role: "node", UsesMax: 1 })}`);
  out.line(
    "\nMore machines: steppe cluster token create node\nYour own machine: steppe cluster invite -management NAME",
  );
  return 0;
}

/** It sets no recovery key, which would take the place of the snapshot's. */
async function prepareRestore(invocation: Invocation, machine: LocalMachine): Promise<number> {
  if (invocation.flags.has("recovery-key"))
    throw errors.invalid({ reason: "with -reset, give the recovery key to the restore instead" });
  await startLocalAgent(invocation, machine, await resetToFirstServer(invocation, machine), { awaitsRestore: true });
  invocation.out.line("\nThe cluster is empty until you restore its state:");
  invocation.out.line("\n  steppe operator snapshot restore -key RECOVERY_KEY SNAPSHOT");
  return 0;
}

async function configureFirstServer(invocation: Invocation, machine: LocalMachine): Promise<Configuration> {
  if (machine.hasData || (await machine.files.readCertificate()) !== undefined) {
    if (!machine.earlier || !existsSync(machine.files.keyFile)) throw setupErrors.hasData({ path: machine.dataDir });
    if (machine.earlier.server?.bootstrap_expect !== 1) throw setupErrors.hasJoined();
    return machine.current();
  }
  const certificateTtl = machine.choice("certificate-ttl") ?? "24h";
  const plan: MachinePlan = {
    ...machine.basePlan(chooseAddress(invocation, machine)),
    region: machine.choice("region") ?? "global",
    datacenter: machine.choice("dc") ?? "dc1",
    nodePool: "",
    servers: [],
    server: {
      isFirst: true,
      gossipKey: randomBytes(32).toString("base64"),
      certificateTtl,
      dnsName: machine.choice("dns-name"),
    },
  };
  const configuration = machine.preview(plan);
  // An interrupted run may have started the service, which is about to read the file and to open the ports.
  if (machine.earlier !== undefined) await stopService(machine);
  if (machine.hasData) return machine.current();
  await withPortsOpen(configuration);
  invocation.note(`Writing ${machine.configFile}, with the address ${plan.address}`);
  await machine.configure(plan);
  if (isPublicIPv4(plan.address)) await machine.allowOwnPublicAddress();
  await machine.files.ensureIdentity();
  return new LocalMachine(invocation.flags).current();
}

/** Unless the operator chooses: the machine's only private address, or else its only address. IPv4 is preferred. */
function chooseAddress({ flags }: Invocation, machine: LocalMachine): string {
  const all = advertisableAddresses({ allowsIPv6: true, ownBridge: "nomad" }).map(({ address }) => address);
  const addresses = all.join(", ") || "127.0.0.1";
  const flag = flags.text("advertise");
  // No other machine can test the address yet. An address behind NAT goes into a configuration file.
  if (flag !== undefined && isIP(flag) !== 0 && !machineAddresses().some(({ address }) => address === flag))
    throw setupErrors.foreignAddress({ address: flag, addresses });
  const chosen = machine.choice("advertise");
  if (chosen !== undefined) return chosen;
  const ipv4 = all.filter((address) => isIPv4(address));
  const ranked = [ipv4.filter(isPrivateAddress), ipv4, all.filter(isPrivateAddress), all];
  const [only, ...others] = ranked.find((candidates) => candidates.length > 0) ?? [];
  if (only === undefined || others.length > 0) throw setupErrors.noAddress({ addresses });
  return only;
}

/** The key is on the disk before the cluster relies on it. A file that exists is used, and never overwritten. */
async function ensureRecoveryKey(api: Connection, file: string): Promise<void> {
  if ((await api.request("getRecoveryKey")).Fingerprint !== "") return;
  if (!existsSync(file)) {
    const { privateKey } = generateKeyPairSync("x25519");
    await mkdir(dirname(file), { recursive: true });
    await writeDurably(file, privateKey.export({ type: "pkcs8", format: "pem" }).toString());
  }
  await api.request("setRecoveryKey", { body: { PublicKey: publicKeyText(readPrivateKey(file)), Replace: false } });
}
