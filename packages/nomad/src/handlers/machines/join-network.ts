// The server's part of finding out whether a joining machine can exchange the cluster network's packets.
import { createSocket } from "node:dgram";
import { isIPv4 } from "node:net";

import { splitAddress } from "@steppe/api";
import type { ServerContext } from "@steppe/server-context";
import { systemClock } from "@steppe/shared";
import {
  addressNumber,
  addressText,
  isPrivateRange,
  isUnresponsiveNode,
  type JoinCheck,
  NETWORK_ATTRIBUTES,
  VXLAN_PORT,
} from "@steppe/structs";

/** One datagram may be lost. */
const COPIES = 3;
const TIMEOUT_MS = 2000;
const PEERS_MAX = 8;

/**
 * Sends the nonce to the machine's UDP port, and waits for it on this one's. That works only until the network is in
 * use, because the kernel then has the port, and the firewall drops such datagrams.
 */
export async function exchangeDatagrams(
  { state, members }: ServerContext,
  address: string,
  nonce: string,
): Promise<Pick<JoinCheck, "SentDatagram" | "MissedDatagram">> {
  const own = splitAddress(members.self().httpAddress).host;
  const hasNode = [...state.scan("nodes")].some(({ Attributes }) => Attributes[NETWORK_ATTRIBUTES.address] === own);
  if (!hasNode || !isIPv4(address) || address === own || state.count("clusterNetwork") > 0) return {};
  const [MissedDatagram] = await Promise.all([missesNonce(own, nonce), sendNonce(address, nonce)]);
  return { SentDatagram: true, MissedDatagram };
}

/** Like VXLAN, this sends from another port, so that no firewall takes the datagram for a reply. */
async function sendNonce(address: string, nonce: string): Promise<void> {
  const socket = createSocket("udp4");
  await new Promise((resolve) => {
    socket.on("error", resolve);
    for (let copy = 1; copy <= COPIES; copy++)
      socket.send(nonce, VXLAN_PORT, address, () => copy === COPIES && resolve(undefined));
  });
  socket.close();
}

async function missesNonce(address: string, nonce: string): Promise<boolean> {
  const socket = createSocket("udp4");
  const isMissed = await new Promise<boolean>((resolve) => {
    // After a stall of this process, timers run before the socket's events.
    const timer = systemClock.after(TIMEOUT_MS, () => systemClock.immediate(() => resolve(true)));
    socket.once("close", () => timer.clear());
    // Another machine that joins at this moment is testing the port.
    socket.on("error", () => resolve(false));
    socket.on("message", (bytes) => bytes.toString() === nonce && resolve(false));
    socket.bind(VXLAN_PORT, address);
  });
  socket.close();
  return isMissed;
}

/** Nodes that respond to probes through the network from a machine with this address. */
export function networkPeers({ state }: ServerContext, machineAddress: string): Pick<JoinCheck, "NetworkPeers"> {
  const { address, missing, subnet, unreachable } = NETWORK_ATTRIBUTES;
  const NetworkPeers = [];
  for (const node of state.scan("nodes")) {
    const { Name, Attributes } = node;
    const [host = "", first] = [Attributes[address], Attributes[subnet]?.split("/")[0]];
    // A node of an older release lacks `unreachable`, and its firewall may drop the probes.
    if (!first || Attributes[unreachable] === undefined || Attributes[missing] || isUnresponsiveNode(node)) continue;
    if (host === machineAddress || isPrivateRange(host) !== isPrivateRange(machineAddress)) continue;
    NetworkPeers.push({ Name, Gateway: addressText(addressNumber(first) + 1) });
    if (NetworkPeers.length === PEERS_MAX) break;
  }
  return NetworkPeers.length > 0 ? { NetworkPeers } : {};
}
