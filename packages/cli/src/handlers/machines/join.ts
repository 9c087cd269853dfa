import { machineAddresses } from "@steppe/agent/configuration";
import {
  certificateRequest,
  joinTokenID,
  MachineReset,
  publicKeyText,
  sourceAddressFor,
} from "@steppe/agent/machine-setup";
import { splitAddress } from "@steppe/api";
import { formatDuration, NS_PER_MS, sleep, StatusError, SteppeError, systemClock } from "@steppe/shared";
import { type JoinCheck, MachineRole } from "@steppe/structs";

import type { Connection } from "../../connection.js";
import type { Invocation } from "../../invocation.js";
import { type ClusterToken, clusterTokenOf, type VerifiedCluster, verifyCluster } from "../../objects/cluster-token.js";
import { JOINING_SERVER, type MachinePlan } from "./configuration-text.js";
import { setupErrors } from "./errors.js";
import { hostWarnings } from "./host-checks.js";
import { type Applicant, checkPorts, type Enrollment, noteCheck } from "./join-checks.js";
import { startLocalAgent, stopService, waitFor } from "./local-agent.js";
import { type LocalMachine, withLocalMachine } from "./local-machine.js";
import { datagramWarnings, peerWarnings } from "./network-checks.js";
import { rejoin } from "./reset.js";
import { OUTDATED_INVITATIONS } from "./tokens.js";

const CLOCK_SKEW_MS_MAX = 15_000;
/** Longer than the servers need to notice that one of them has stopped. */
const FAILURE_DETECTION_MS = 6000;
const ELECTION_RETRIES = 10;

/** Adds this machine to a cluster. All checks come before the first change, and every step can be repeated. */
export const joinCluster = (invocation: Invocation): Promise<number> =>
  withLocalMachine(invocation.flags, (machine) => joinMachine(invocation, machine));

async function joinMachine(invocation: Invocation, machine: LocalMachine): Promise<number> {
  const { flags, out } = invocation;
  const token = clusterTokenOf(invocation, invocation.arg(0));
  if (token.role === "region") throw setupErrors.regionToken();
  if (!Object.hasOwn(MachineRole, token.role)) throw setupErrors.userToken();
  for (const wanted of Object.values(MachineRole))
    if (flags.switch(wanted) && token.role !== wanted) throw setupErrors.wrongRole({ role: token.role, wanted });
  invocation.note(`Checking the cluster at ${token.servers.join(", ")}`);
  const resets = flags.switch("reset") && !(await MachineReset.isFinished(machine.dataDir, joinTokenID(token.secret)));
  // A server that is being replaced cannot speak for the cluster.
  const own = resets ? machine.preview(machine.earlierPlan()).advertise.http : undefined;
  const others = token.servers.filter((address) => address !== own);
  if (others.length === 0) throw setupErrors.onlyServer();
  const { configuration, check } = await withRetries(invocation, async () =>
    (resets ? rejoin : enroll)(
      invocation,
      machine,
      token,
      await verifyCluster({ ...token, servers: others }, CLOCK_SKEW_MS_MAX),
    ),
  );
  for (const warning of hostWarnings(configuration)) invocation.note(warning);
  const api = await startLocalAgent(invocation, machine, configuration);
  if (api === undefined) return 0;
  const voters = configuration.server && (await waitForVote(invocation, api, machine));
  for (const warning of await peerWarnings(invocation, check, configuration)) invocation.note(warning);
  out.line(`\n${configuration.name} has joined the cluster as a ${token.role}.`);
  if (voters === 2) out.line("Two servers stop working when either fails: add a third one.");
  if (configuration.server && !check.DNSName) invocation.note(OUTDATED_INVITATIONS);
  return 0;
}

async function withRetries<T>(invocation: Invocation, attempt: () => Promise<T>): Promise<T> {
  for (let retries = 0; ; retries++) {
    try {
      return await attempt();
    } catch (error) {
      if (retries >= retriesFor(error)) throw error;
      invocation.note("Checking again in a few seconds, in case a server has just stopped");
      await sleep(systemClock, FAILURE_DETECTION_MS);
    }
  }
}

/** A server that has just stopped still counts as alive, holds its name (409), and may have been the leader. */
function retriesFor(error: unknown): number {
  if (error instanceof StatusError && error.statusCode >= 500) return ELECTION_RETRIES;
  if (error instanceof StatusError) return error.statusCode === 409 ? 1 : 0;
  return error instanceof SteppeError && ["outboundBlocked", "unreachable"].includes(error.code) ? 1 : 0;
}

/**
 * Gets the machine's certificate, and writes its files. The key is stored before the cluster learns of it, so a second
 * run is recognized. The certificate is stored last, and shows that the configuration is the one for this cluster.
 */
async function enroll(
  invocation: Invocation,
  machine: LocalMachine,
  token: ClusterToken,
  cluster: VerifiedCluster,
): Promise<Enrollment> {
  const { files } = machine;
  const api = cluster.connect(cluster.server);
  const [knownIdentity, stored] = [await files.readIdentity(), await files.readCertificate()];
  const isInUse = machine.hasData || stored !== undefined;
  if (isInUse && knownIdentity === undefined) throw setupErrors.otherData({ path: machine.dataDir });
  const draft = isInUse && machine.earlier?.tls !== undefined ? undefined : await draftPlan(machine, token, cluster);
  const configuration = draft === undefined ? machine.current() : machine.preview(draft);
  const applicant: Applicant = {
    Secret: token.secret,
    Role: token.role,
    Name: configuration.name,
    Address: splitAddress(configuration.advertise.http).host,
    Request: knownIdentity ? certificateRequest(knownIdentity, configuration) : null,
    Predecessor: null,
  };
  const check = await api.request("checkJoin", { body: applicant });
  // A restored cluster does not know the nodes that joined after its snapshot.
  const isOwnNode = token.role === MachineRole.node && !configuration.server && stored?.ClusterID === check.ClusterID;
  if (isInUse && !check.HasJoined && !isOwnNode) throw setupErrors.otherData({ path: machine.dataDir });
  noteCheck(invocation, token.role === MachineRole.server, check);
  if (!isInUse) {
    invocation.note(`Checking the ports between ${applicant.Address} and the servers`);
    await checkPorts(cluster, check.Servers, applicant, configuration);
    for (const warning of await datagramWarnings(invocation, cluster, check.Servers, applicant, configuration))
      invocation.note(warning);
    await stopService(machine);
  }

  if (draft !== undefined) await machine.removeConfiguration();
  const identity = await files.ensureIdentity();
  const proof = { PublicKey: publicKeyText(identity.key), Request: certificateRequest(identity, configuration) };
  const { Certificate, GossipKey } = await api.request("joinCluster", { body: { ...applicant, ...proof } });
  if (draft !== undefined) {
    const certificateTtl = formatDuration(Certificate.LifetimeMs * NS_PER_MS);
    const server = draft.server && { isFirst: false, gossipKey: GossipKey, certificateTtl, dnsName: check.DNSName };
    invocation.note(`Writing ${machine.configFile}`);
    await machine.configure({ ...draft, ...clusterDefaults(machine, check, token), server });
  }
  // A running agent writes this file too. It reads the file again only while it reaches no server.
  const isCurrent = stored?.AuthorityIndex === Certificate.AuthorityIndex && stored.Servers.includes(cluster.server);
  if (!isCurrent) await files.writeCertificate(Certificate);
  return { configuration, check };
}

/** The plan as far as it is known before the cluster has accepted the token. */
async function draftPlan(machine: LocalMachine, token: ClusterToken, cluster: VerifiedCluster): Promise<MachinePlan> {
  const address =
    machine.choice("advertise") ?? (await sourceAddressFor(splitAddress(cluster.server).host, systemClock));
  if (address === undefined)
    throw setupErrors.noAddress({
      addresses: machineAddresses()
        .map((own) => own.address)
        .join(", "),
    });
  if ((machine.choice("region") ?? cluster.region) !== cluster.region)
    throw setupErrors.otherRegion({ region: cluster.region });
  return {
    ...machine.basePlan(address),
    region: cluster.region,
    datacenter: machine.choice("dc") ?? "dc1",
    nodePool: "",
    servers: token.servers,
    server: token.role === MachineRole.server ? JOINING_SERVER : undefined,
  };
}

function clusterDefaults(
  machine: LocalMachine,
  { Datacenter, NodePool, Servers }: JoinCheck,
  { role }: ClusterToken,
): Pick<MachinePlan, "datacenter" | "nodePool" | "servers"> {
  const servers = Servers.map(({ HTTP, Serf }) => (role === MachineRole.server ? Serf : HTTP));
  return { datacenter: machine.choice("dc") ?? Datacenter, nodePool: NodePool, servers };
}

/** Returns the number of voters. */
async function waitForVote(invocation: Invocation, api: Connection, machine: LocalMachine): Promise<number> {
  const { id } = await machine.files.ensureIdentity();
  return waitFor(invocation, "this server to get its vote", async () => {
    const voters = (await api.request("getRaftConfiguration")).Servers?.filter(({ Voter }) => Voter) ?? [];
    return voters.some(({ ID }) => ID === id) ? voters.length : undefined;
  });
}
