import { defineErrors } from "@steppe/shared";

export const keyringErrors = defineErrors({
  unreadable: {
    message:
      "The key in {path} cannot be read: {reason}. Restore the file from a backup. If the region has other servers, you can delete it instead: the leader then seals the root keys for a new key",
  },
  noActiveKey: { message: "keyring has not been initialized yet", status: 503 },
  keyUnavailable: {
    message:
      "root key {id} is not sealed for this server. A new server gets it from the leader within seconds. After a restore into a new cluster, restore again with -key, or copy an old server's key to keystore/old.key on one server and restart it",
    status: 503,
  },
  recoveryKeyInvalid: { message: "the recovery key must be an X25519 key", status: 400 },
  recoveryKeyExists: {
    message: "the cluster already has the recovery key {fingerprint}. To use another one from now on, add -replace",
    status: 409,
  },
  keyNotFound: { message: "root key not found", status: 404 },
  keyActive: { message: "active root key cannot be deleted - call rotate first", status: 400 },
  keyInUse: { message: "root key in use, cannot delete: {count} variables are encrypted with it", status: 400 },
  keyHoldsRuns: {
    message:
      "root key in use, cannot delete: the output of {count} failed runs is encrypted with it. The leader moves it to the active key within seconds, if it can open this one",
    status: 400,
  },
  keyHoldsVolumes: {
    message:
      "root key in use, cannot delete: the secrets of {count} CSI volumes are encrypted with it. The leader moves them to the active key within seconds, if it can open this one",
    status: 400,
  },
  keyHoldsCertificates: {
    message:
      "root key in use, cannot delete: keys of HTTPS certificates, the URLs for alerts or the credentials for backups are encrypted with it. The leader moves them to the active key within seconds, if it can open this one",
    status: 400,
  },
  keyHoldsAuthority: {
    message:
      "root key in use, cannot delete: the key of a certificate authority is encrypted with it. The leader moves that to the active key within seconds, if it can open this one",
    status: 400,
  },
  keySigned: {
    message:
      "root key in use, cannot delete: {count} running allocations, such as {id}, may hold identities that it signed. Replace them, wait until the key is removed automatically, or use -force",
    status: 400,
  },
  fullAndPrepublish: { message: "cannot rotate with both full and prepublish", status: 400 },
  publishTime: { message: "prepublish is not a duration: {value}", status: 400 },
  issuerDisabled: { message: "OIDC Discovery endpoint disabled", status: 404 },
});
