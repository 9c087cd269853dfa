import { defineErrors } from "@steppe/shared";

export const errors = defineErrors({
  invalidField: { message: "{field} must be {expected}", status: 400 },
  rootNotFound: { message: "root not found", status: 404 },
  joinTokenNotFound: { message: "join token not found", status: 404 },
  machineNotFound: { message: "machine not found", status: 404 },
  nameTaken: { message: "the server at {address} already has the name {name}: choose another with -name", status: 409 },
  otherRole: {
    message: "this machine has joined as a {role}. To change its role, add -reset",
    status: 409,
  },
  resetNeedsUpgrade: { message: "a machine can be reset once all servers are upgraded", status: 400 },
  notDrained: {
    message: "{name} still runs allocations: run `steppe node drain -enable {nodeID}` first, or add -force",
    status: 409,
  },
  stillDraining: {
    message:
      "{name} still runs allocations: wait for its drain with `steppe node drain -monitor {nodeID}`, or add -force",
    status: 409,
  },
  isAwaited: {
    message:
      "{name} is disconnected, and may still run {allocation}, which has a sticky disk or `replace = false`, or is a Compose launch: bring the machine back, or add -force to give up that copy and its files",
    status: 409,
  },
  removalRefused: { message: "-force would override each of these reasons:\n\n{reasons}", status: 409 },
  hasVolumes: {
    message:
      "{name} has the only copy of these volumes:\n{list}\nBring them to another machine with `steppe volume move`, or with `steppe backup restore` if this one is lost. Then delete the old ones with `steppe volume delete -type host`, or add -force",
    status: 409,
  },
  quorumAtRisk: {
    message:
      "without {name}, {healthy} of {voters} servers would be healthy, which is no majority: add or repair a server first",
    status: 409,
  },
  leaderChanged: { message: "{name} was the leader, and has transferred leadership: repeat the request", status: 503 },
  noMachineCertificate: {
    message: "node {name} has no valid certificate of a machine of this cluster: `steppe cluster join` adds a machine",
    status: 403,
  },
});
