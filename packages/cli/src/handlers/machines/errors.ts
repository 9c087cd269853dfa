import { defineErrors } from "@steppe/shared";

const RESET = "To give up the data, stop the agent, and move that directory away: it also holds the files of jobs";

/** Why a machine cannot be set up. */
export const setupErrors = defineErrors({
  notWritable: { message: "{path} is not writable: run this command as root" },
  needsLinux: {
    message:
      "the machines of a cluster need Linux. Here, `steppe context add` connects to a cluster, and `steppe agent -dev` starts a server without tasks",
  },
  alreadyRunning: { message: "another `steppe cluster init` or `join` is running on this machine" },
  wrongDate: { message: "this machine's clock shows {date}: set it, for example with `timedatectl set-ntp true`" },
  otherData: {
    message: `this machine has other data in {path}, which is not of this cluster. If this cluster is to replace the machine's own, restore the snapshot first. To keep both as two regions, use \`steppe cluster token create region\`. ${RESET}`,
  },
  hasJoined: {
    message:
      "this machine has joined a cluster, so it cannot start a new cluster. `steppe cluster token create` prints the command for another machine",
  },
  hasData: { message: `this machine already has data in {path}, so it cannot start a new cluster. ${RESET}` },
  conflictingSetting: {
    message: "{path} sets {key} to another value than this command needs: remove that setting",
  },
  alreadyConfigured: { message: "this machine is already set up with another -{flag}: change that in {path}" },
  notSetUp: { message: "this machine is in no cluster from `steppe cluster init`: leave out -reset" },
  editedFile: {
    message:
      "-reset writes {path} anew, and would lose your changes of {keys}: move them to another file in that directory",
  },
  resetNeedsUpgrade: { message: "a machine can be reset once all servers are upgraded" },
  onlyServer: {
    message:
      "the token names no other server than this machine. Join another server first, or restore a snapshot after `steppe cluster init -reset`",
  },
  serverRuns: {
    message:
      "the server at {address} runs, and -reset would start an empty cluster. To reset one of several servers, use `steppe cluster join -reset`. To give up all of them, stop them first",
  },
  resetOfClone: {
    message:
      "the agent at {address} runs with this machine's key, and -reset would remove it from the cluster. If this machine is its clone, stop the service, move {dataDir} and {configFile} away, and join with a new -name. If that is this machine's address behind NAT, stop the service, and try again in a minute",
  },
  noAddress: {
    message: "cannot tell under which address other machines reach this one: add -advertise with one of {addresses}",
  },
  foreignAddress: { message: "{address} is not an address of this machine, which has {addresses}" },
  portInUse: {
    message: "cannot listen on port {port} of {host}: {reason}. Stop the program that uses it, such as another agent",
  },
  outboundBlocked: { message: "this machine cannot connect to {addresses}: allow that in the firewalls between them" },
  inboundBlocked: {
    message:
      "the server at {server} cannot connect to port {ports} of {address}: allow that in this machine's firewall, or choose another address with -advertise",
  },
  tooOld: { message: "this machine has Steppe {own}, which is too old for a server of this cluster: install {theirs}" },
  tooNew: { message: "this machine has Steppe {own}, but a server has {theirs}: upgrade the servers before the nodes" },
  wrongRole: {
    message: "the token is for a {role}, not for a {wanted}: use one from `steppe cluster token create {wanted}`",
  },
  otherRegion: {
    message:
      "the token is for the region {region}, and a machine cannot join another one with it. For a new region, run `steppe cluster init -region NAME`, and then `steppe cluster federate`",
  },
  regionToken: { message: "the token is for a whole cluster: `steppe cluster federate TOKEN` takes it" },
  userToken: { message: "the token is for a workstation: `steppe context add NAME TOKEN` takes it" },
  serviceFailed: {
    message: "`systemctl {action} steppe` failed: `journalctl -u steppe` says why. Then run this command again",
  },
  notReady: {
    message:
      "gave up waiting for {what}{reason}. `journalctl -u steppe` has the agent's log. You can run this command again",
  },
});
