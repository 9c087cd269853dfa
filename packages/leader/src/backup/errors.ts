import { defineErrors } from "@steppe/shared";

export const errors = defineErrors({
  backupsNotSetUp: { message: "backups are not set up: run `steppe setup backup -repository URL`", status: 400 },
  repositoryGone: {
    message:
      "the repository is gone. Bring it back, or begin again with `steppe setup backup -destroy` and `steppe setup backup`",
  },
  nodeSilent: { message: "node {node} does not respond" },
  machineResponds: {
    message:
      "the machine of node {node} still responds, so its tasks may still accept writes, and its data is newer " +
      "than any backup. Start its agent or repair its network, which loses nothing. To restore anyway, switch that machine off. " +
      "If it has been set up anew, add -old-node-is-off -force",
    status: 409,
  },
  nodeTooOld: { message: "node {node} runs a release without backups: upgrade it" },
  nodeFailed: { message: "node {node}: {reason}" },
  volumeGone: { message: "the volume {name} has been deleted" },
  volumeAdded: { message: "job {job} has got the volume {name} meanwhile: run the command again" },
  nodeIneligible: { message: "node {node} has become ineligible" },
  notStopped: { message: "allocation {name} has not stopped" },
  notActivated: {
    message: "the volumes are switched, but node {node} does not offer {name} yet: see `steppe cluster health`",
  },
  keysNotSealed: { message: "the key file would not open the root keys: see `steppe operator recovery-key status`" },
  leaderDiskFull: {
    message:
      "the disk of the leader, {server}, is full. Free some space there, or run `steppe operator raft transfer-leadership`",
  },
  imageMissing: { message: "node {node} cannot pull {image}: {reason}" },
  imageElsewhere: {
    message:
      "node {node} cannot pull {image}: {reason}. Node {other} has that image: run the command again with -node {other}",
  },
});
