export type { AclSettings } from "./acl/acl-settings.js";
export { AclSystem, type AclSystemOptions, bearerOf, secretOf, withToken } from "./acl/acl-system.js";
export { admitAuthMethod, admitBindingRule, requireOnlyDefault } from "./login/auth-method-admission.js";
export { renderConsulRules } from "./acl/consul-rules.js";
export { aclErrors } from "./acl/errors.js";
export { contentHash } from "./acl/hash.js";
export { changedMeanings } from "./acl/changed-meanings.js";
export { parsePolicyRules } from "./acl/policy-rules.js";
export { REDACTED, withoutSecrets } from "./acl/redaction.js";
export {
  REPLICATED_TABLES,
  type ReplicatedTable,
  type ReplicationResponse,
  type Row,
  describeRow,
  replicatedRows,
  sameContent,
} from "./acl/replicated-tables.js";
export * from "./acl/replication-record.js";
export { keptRows } from "./acl/source-change.js";
export { regionCredential } from "./machines/region-credential.js";
export { admitToken, checkedBootstrapSecret, copiedToken, expirationOf, newToken } from "./acl/token-admission.js";
export { activeFromMs, retiredAtMs, signaturesEndMs } from "./keyring/key-periods.js";
export { keyringErrors } from "./keyring/errors.js";
export { awaitActiveKey } from "./keyring/key-wait.js";
export { Keyring, KeyState, openRootKey } from "./keyring/keyring.js";
export { NodeIdentities } from "./keyring/node-identities.js";
export {
  encryptsAuthority,
  isSecretNeeded,
  neededRootKeys,
  RECOVERY_KEY,
  recoveryKeyOf,
  recoveryStatus,
} from "./keyring/recovery-key.js";
export { sealingKeys } from "./keyring/recipients.js";
export { openServerKeys, type ServerKeys } from "./keyring/server-keys.js";
export { decryptItems, encryptItems, hasItems, type Items, variableContext } from "./keyring/variable-cipher.js";
export { decryptRunOutput, encryptRunOutput } from "./keyring/run-output-cipher.js";
export { canEncryptVolumes, decryptVolume, encryptVolume, volumeToStore } from "./keyring/volume-cipher.js";
export { WorkloadIdentities } from "./keyring/workload-identities.js";
export { checkSelector } from "./login/claims.js";
export { beginOidc, type Login, logInByJwt, logInByOidc, regionOfLogins } from "./login/logins.js";
export { OidcRequests } from "./login/oidc-requests.js";
export {
  activeRootOf,
  chainedRoots,
  isRotationDue,
  joinTokenID,
  machineAuthorityOf,
  rootIdOf,
  trustedRoots,
  withNewRoot,
} from "./machines/authority.js";
export {
  isHostOrAddress,
  issueCertificate,
  type ManagedTls,
  regionServers,
  requestingMachine,
  requireNotRemoved,
  requireManagedTls,
} from "./machines/certificates.js";
export { machineErrors } from "./machines/errors.js";
export {
  generateMachineKey,
  isSignedBy,
  publicKeyText,
  signCertificateRequest,
  successorName,
} from "./machines/machine-key.js";
export { ACME } from "./https/acme-client.js";
export { type Acme, type AcmeAccount, AcmeProblem, type OrderProgress, type RenewalWindow } from "./https/acme.js";
export { hasRootKey, httpsSecretOf, ingressKeysOf, withHttpsSecret } from "./https/https-cipher.js";
export { isHashOf, sealSecret, tokenWithSecret, unsealSecret } from "./keyring/snapshot-secrets.js";
