import {
  clusterOf,
  consulDatacenterOf,
  describeExclusion,
  type Exclusion,
  formerClusters,
  Membership,
  type RaftDriver,
} from "@steppe/peers";
import { SteppeError } from "@steppe/shared";
import { buildName } from "@steppe/shared/build-name";
import { LOG_VERSION } from "@steppe/state";
import { heapBudgetBytes } from "@steppe/backup";

import type { ServerConfiguration } from "../configuration/index.js";
import type { AgentParts } from "../parts.js";
import { revision, version } from "../version.js";
import type { Disk } from "./server-disk.js";

/** Creates the gossip membership from this server's configuration and stored data. */
export function makeMembership(
  parts: AgentParts,
  settings: ServerConfiguration,
  disk: Disk,
  raft: RaftDriver,
): Membership {
  const { configuration, logger, wireClock, random, directory, tls } = parts;
  const { log, state, keys, gossipKeys, peers, recovered, exclusion } = disk;
  const cluster = recovered?.cluster ?? clusterOf(state);
  const fingerprints = [...keys.privateKeys.keys()].filter((name) => name !== keys.fingerprint);
  // Only seven fingerprints fit the length limit of a text field in a member's record.
  const importedKeys = fingerprints.slice(0, 7).join(",");
  if (exclusion !== undefined) announceExclusion(parts, exclusion);
  return new Membership({
    self: {
      name: `${configuration.name}.${configuration.region}`,
      id: directory.nodeId,
      region: configuration.region,
      datacenter: configuration.datacenter,
      serfAddress: configuration.advertise.serf,
      rpcAddress: configuration.advertise.rpc,
      httpAddress: configuration.advertise.http,
      build: buildName(version(), revision()),
      expect: settings.bootstrapExpect,
      bootstrapped: log.lastIndex() > 0,
      sealingKey: keys.publicKey,
      ...(importedKeys && { importedKeys }),
      heapBudgetBytes: heapBudgetBytes(),
      ...(cluster && { cluster }),
    },
    cluster: () => clusterOf(state),
    formerClusters: () => formerClusters(state, recovered),
    consulDatacenter: () => consulDatacenterOf(state),
    // A region may be renamed to the name of a removed one.
    regions: () => [...state.scan("regions")].filter(({ Name }) => Name !== configuration.region),
    raftPeers: () => raft.configuration(),
    leads: () => raft.hasLease(),
    exclusion,
    onExcluded: (found) => {
      announceExclusion(parts, found);
      withdraw(parts, disk, raft, found).catch(parts.onFatal);
    },
    logVersion: LOG_VERSION,
    bindHost: configuration.bind.serf.host,
    bindPort: configuration.bind.serf.port,
    clock: wireClock,
    random,
    logger,
    retryJoin: settings.retryJoin,
    retryIntervalMs: settings.retryIntervalMs,
    remembered: peers,
    peers: tls?.gossipConnections(),
    keys: gossipKeys,
  });
}

/**
 * The exclusion that an error of Raft proves, if any. A server that lacks acknowledged entries, at another address than
 * its log names, is an outdated copy. If it ended instead, each of its restarts would take the ID from the original.
 */
export function exclusionProvedBy(
  error: unknown,
  { configuration, directory }: AgentParts,
  raft: RaftDriver,
): Exclusion | undefined {
  if (!(error instanceof SteppeError && error.code === "logLost")) return undefined;
  const own = raft.configuration().find(({ id }) => id === directory.nodeId);
  const address = own?.movedFrom ?? own?.address;
  if (own === undefined || address === undefined || address === configuration.advertise.rpc) return undefined;
  return { reason: "clone", other: { name: own.name, serfAddress: address, httpAddress: "" } };
}

function announceExclusion({ logger, chosenServers }: AgentParts, exclusion: Exclusion): void {
  logger.error(describeExclusion(exclusion));
  // The node agent of this process may know no server but this one.
  if (exclusion.other.httpAddress !== "") chosenServers.current = [exclusion.other.httpAddress];
}

async function withdraw({ directory }: AgentParts, disk: Disk, raft: RaftDriver, exclusion: Exclusion): Promise<void> {
  const record = async (): Promise<void> => {
    await disk.exclusionFile.write(exclusion);
    // An older release would ignore the file.
    await directory.raiseFormat(3);
  };
  await Promise.all([raft.stop(), record()]);
}
