// Whether the cluster network's UDP port is open. Other jobs run without it, so these checks only warn.
import { randomUUID } from "node:crypto";
import { createSocket } from "node:dgram";
import { once } from "node:events";
import { networkInterfaces } from "node:os";

import type { Configuration } from "@steppe/agent/configuration";
import { probeMachine } from "@steppe/agent/machine-setup";
import { splitAddress } from "@steppe/api";
import { systemClock } from "@steppe/shared";
import { isPrivateRange, type JoinCheck, VXLAN_DEVICE, VXLAN_PORT } from "@steppe/structs";

import type { Invocation } from "../../invocation.js";
import type { VerifiedCluster } from "../../objects/cluster-token.js";
import { wait, waitingFor } from "../../waiting/wait.js";
import { isPublicIPv4 } from "./host-checks.js";
import type { Applicant } from "./join-checks.js";

const RESEND_MS = 100;
/** A server's response can overtake its datagrams. */
const LATE_DATAGRAM_MS = 500;
/** The nodes need a moment to hear of each other. */
const SETUP_MS_MAX = 15_000;
const PROBE_TIMEOUT_MS = 1000;

const closedPort = (paths: readonly string[]): string[] =>
  paths.length === 0
    ? []
    : [
        `Warning: UDP port ${VXLAN_PORT} carries no packets ${paths.join(", ")}. Compose services need it to reach each other: allow it in the firewalls of the machines and of your provider`,
      ];

/** Whether the machine takes part in the cluster network, with the address that it advertises. */
function usesAdvertisedAddress({ client, settings, advertise }: Configuration): boolean {
  const { enabled, interface: device, allow_public: allowsPublic } = settings.client.cluster_network;
  const { host } = splitAddress(advertise.http);
  return client !== undefined && enabled && !device && (isPrivateRange(host) || (allowsPublic && isPublicIPv4(host)));
}

/** For a cluster that does not use the network yet: exchanges a datagram in each direction with each server. */
export async function datagramWarnings(
  invocation: Invocation,
  cluster: VerifiedCluster,
  servers: JoinCheck["Servers"],
  applicant: Applicant,
  configuration: Configuration,
): Promise<string[]> {
  if (!usesAdvertisedAddress(configuration)) return [];
  const [listener, sender] = [createSocket("udp4"), createSocket("udp4")];
  const awaited = new Set<string>();
  listener.on("message", (bytes) => awaited.delete(bytes.toString()));
  const exchangeWith = async (server: string): Promise<string[]> => {
    const [Nonce, { host }] = [randomUUID(), splitAddress(server)];
    awaited.add(Nonce);
    // A datagram that the local firewall refuses counts as lost.
    const timer = systemClock.every(RESEND_MS, () => sender.send(Nonce, VXLAN_PORT, host, () => undefined));
    const body = { ...applicant, Nonce, ChecksUDP: true };
    const check = await cluster
      .connect(server)
      .request("checkJoin", { body })
      .finally(() => timer.clear());
    if (check.SentDatagram)
      await wait(invocation, (state) =>
        Promise.resolve(!awaited.has(Nonce) || state.hasLasted(LATE_DATAGRAM_MS) || waitingFor()),
      );
    return [
      ...(check.SentDatagram && awaited.has(Nonce) ? [`from ${host} to this machine`] : []),
      ...(check.MissedDatagram ? [`from this machine to ${host}`] : []),
    ];
  };
  // The device of an earlier installation may have the port.
  const isListening = await once(listener.bind(VXLAN_PORT), "listening").catch(() => false);
  const results = isListening ? await Promise.allSettled(servers.map(({ HTTP }) => exchangeWith(HTTP))) : [];
  for (const socket of [listener, sender]) socket.close();
  return closedPort(results.flatMap((result) => (result.status === "fulfilled" ? result.value : [])));
}

/** For a cluster that uses the network: probes other nodes through it, once this machine's agent has set it up. */
export async function peerWarnings(
  invocation: Invocation,
  { NetworkPeers }: JoinCheck,
  configuration: Configuration,
): Promise<string[]> {
  if (!NetworkPeers || !usesAdvertisedAddress(configuration)) return [];
  const silent = new Set(NetworkPeers);
  const [device, responses] = ["the cluster network", "other nodes to respond in the cluster network"];
  return wait<string[]>(invocation, async (state) => {
    // Without the device, a probe would leave by the default route.
    if (!networkInterfaces()[VXLAN_DEVICE]) return state.hasLasted(SETUP_MS_MAX) ? [] : waitingFor(device);
    const probes = [...silent].map(async (peer) => {
      if (await probeMachine(peer.Gateway, VXLAN_PORT, PROBE_TIMEOUT_MS)) silent.delete(peer);
    });
    await Promise.all(probes);
    if (silent.size > 0 && !state.hasWaitedFor(responses, SETUP_MS_MAX)) return waitingFor(responses);
    return closedPort([...silent].map(({ Name }) => `between this machine and ${Name}`));
  });
}
