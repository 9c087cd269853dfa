// `-reset` of `cluster join` and `init`: the machine gets a new server's part, or none, and stays the same node.
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { rm } from "node:fs/promises";
import { createServer } from "node:net";
import { connect } from "node:tls";

import type { Configuration } from "@steppe/agent/configuration";
import {
  certificateRequest,
  joinTokenID,
  MachineReset,
  publicKeyText,
  signCertificateRequest,
  successorName,
} from "@steppe/agent/machine-setup";
import { splitAddress } from "@steppe/api";
import { formatDuration, NS_PER_MS } from "@steppe/shared";
import { MACHINE_SUCCESSOR_LOG_VERSION, MachineRole } from "@steppe/structs";

import type { Invocation } from "../../invocation.js";
import type { ClusterToken, VerifiedCluster } from "../../objects/cluster-token.js";
import { acceptsConnection } from "../../reachability.js";
import { JOINING_SERVER } from "./configuration-text.js";
import { setupErrors } from "./errors.js";
import { type Applicant, checkPorts, type Enrollment, noteCheck } from "./join-checks.js";
import { stopService } from "./local-agent.js";
import type { LocalMachine } from "./local-machine.js";

const HANDSHAKE_TIMEOUT_MS = 10_000;

/** The agent runs until the cluster has accepted the change, because the removal of a server may need its vote. */
export async function rejoin(
  invocation: Invocation,
  machine: LocalMachine,
  token: ClusterToken,
  cluster: VerifiedCluster,
): Promise<Enrollment> {
  const { files, dataDir } = machine;
  const isServer = token.role === MachineRole.server;
  const draft = { ...machine.earlierPlan(), servers: token.servers, server: isServer ? JOINING_SERVER : undefined };
  const configuration = machine.preview(draft);
  const reset = await MachineReset.open(dataDir, "join");
  // Without its key, the machine joins as a new one. Its node still proves its own ID.
  const old = await files.readIdentity().catch(() => undefined);
  const applicant: Applicant = {
    Secret: token.secret,
    Role: token.role,
    Name: configuration.name,
    Address: splitAddress(configuration.advertise.http).host,
    Request: certificateRequest(reset.identity, configuration),
    Predecessor: old ? signCertificateRequest(old.key, old.id, [successorName(reset.identity.id)]) : null,
  };
  const api = cluster.connect(cluster.server);
  const check = await api.request("checkJoin", { body: applicant });
  if (check.LogVersion < MACHINE_SUCCESSOR_LOG_VERSION) throw setupErrors.resetNeedsUpgrade();
  if ((await files.readCertificate())?.ClusterID !== check.ClusterID) throw setupErrors.otherData({ path: dataDir });
  const { ReplacedAgent: address } = check;
  if (address && !(await isOwnAddress(splitAddress(address).host)))
    throw setupErrors.resetOfClone({ address, dataDir, configFile: machine.configFile });
  noteCheck(invocation, isServer, check);
  if (!check.HasJoined) await checkPorts(cluster, check.Servers, applicant, configuration, machine.current());

  await reset.save();
  const body = { ...applicant, PublicKey: publicKeyText(reset.identity.key) };
  const { Certificate, GossipKey: gossipKey } = await api.request("joinCluster", { body });
  const certificateTtl = formatDuration(Certificate.LifetimeMs * NS_PER_MS);
  const server = draft.server && { isFirst: false, gossipKey, certificateTtl, dnsName: check.DNSName };
  const servers = check.Servers.map(({ HTTP, Serf }) => (isServer ? Serf : HTTP));
  await stopService(machine);
  const aside = await reset.apply(async () => {
    await machine.reconfigure({ ...draft, servers, server });
    await files.writeCertificate(Certificate);
  }, joinTokenID(token.secret));
  if (aside !== undefined) invocation.out.line(`${aside} has the old server's keys, tokens and snapshots: erase it.`);
  return { configuration, check };
}

/** Only a machine that has an address can listen on it. */
async function isOwnAddress(host: string): Promise<boolean> {
  const server = createServer().listen(0, host);
  try {
    await once(server, "listening");
    return true;
  } catch {
    return false;
  } finally {
    server.close();
  }
}

/** Makes the machine the only server of an empty cluster, for a restore. */
export async function resetToFirstServer(invocation: Invocation, machine: LocalMachine): Promise<Configuration> {
  const { files, dataDir } = machine;
  const earlier = machine.earlierPlan();
  const { advertise, region } = machine.current();
  for (const address of new Set([advertise.http, ...((await files.readCertificate())?.Servers ?? [])]))
    if (await mayBeServer(address, region)) throw setupErrors.serverRuns({ address });
  const server = {
    ...(earlier.server ?? JOINING_SERVER),
    isFirst: true,
    gossipKey: randomBytes(32).toString("base64"),
  };
  const plan = { ...earlier, servers: [], server };
  const configuration = machine.preview(plan);
  const reset = await MachineReset.open(dataDir, "init");
  await stopService(machine);
  const aside = await reset.apply(async () => {
    await machine.reconfigure(plan);
    for (const file of [files.certificateFile, files.caFile]) await rm(file, { force: true });
  });
  if (aside !== undefined)
    invocation.out.line(`${aside} has the old server's files. Its snapshots are in backups there.`);
  return configuration;
}

/** A former server may listen as a node now. The certificate can have expired, and nothing is sent to its holder. */
async function mayBeServer(address: string, region: string): Promise<boolean> {
  const { host, port } = splitAddress(address);
  if (!(await acceptsConnection(host, port))) return false;
  const socket = connect({ host, port, rejectUnauthorized: false }).on("error", () => undefined);
  try {
    await once(socket, "secureConnect", { signal: AbortSignal.timeout(HANDSHAKE_TIMEOUT_MS) });
    return socket.getPeerX509Certificate()?.checkHost(`client.${region}.nomad`) === undefined;
  } catch {
    return true;
  } finally {
    socket.destroy();
  }
}
