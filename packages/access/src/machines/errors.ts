import { defineErrors } from "@steppe/shared";

export const machineErrors = defineErrors({
  notManaged: {
    message: "this cluster does not issue certificates, because it was not created with `steppe cluster init`",
    status: 400,
  },
  noAuthority: { message: "this server does not have the cluster's certificate authority yet", status: 503 },
  authorityChanged: { message: "the certificate authority was changed at the same time: try again", status: 409 },
  unknownMachine: {
    message: "the cluster does not know this machine's key: run `steppe cluster join` on the machine",
    status: 403,
  },
  machineRemoved: {
    message:
      "the machine {name} was removed from the cluster. To use it again, run `steppe cluster join -reset` with a new token",
    status: 410,
  },
  // After a 410 the agent would stop its tasks.
  machineReplaced: {
    message: "the machine {name} has a new identity: run its `steppe cluster join -reset` again to finish that",
    status: 403,
  },
  invalidNames: { message: "a certificate is for at most {max} host names and IP addresses", status: 400 },
  noBootstrap: {
    message:
      "ACL bootstrap already done: root on each server has a management token, and can run `steppe cluster invite`",
    status: 400,
  },
});
