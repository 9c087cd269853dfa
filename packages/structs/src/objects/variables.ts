import type { Static } from "@sinclair/typebox";
import { any, map, nanos, omit, ptr, secret, str, struct, uint } from "../schema/builders.js";

/**
 * A job's tasks may read the variables directly below this prefix. A job that names another one for each change keeps
 * the values of its earlier versions, which the one path `nomad/jobs/JOB` cannot.
 */
export const jobValuesPrefix = (jobID: string): string => `nomad/jobs/${jobID}/~values/`;

/** The variable with a Compose project's key, its node and its lock. It outlasts the collection of the jobs. */
export const projectStatePath = (project: string): string => `nomad/jobs/${project}/~compose`;

export const VariableLockSchema = struct("VariableLock", {
  TTL: any<string | number>(),
  LockDelay: any<string | number>(),
  ID: str(),
});

/** Body of PUT /v1/var/:path. The path and namespace come from the URL, not from the body. */
export const VariableRequestSchema = struct("Variable", {
  Namespace: str(),
  Path: str(),
  Items: secret(map(str())),
  Lock: ptr(VariableLockSchema),
  CreateIndex: uint(),
  ModifyIndex: uint(),
});

/** A lock that is held. Its durations are strings. */
const HeldLockSchema = struct("VariableLock", { TTL: str(), LockDelay: str(), ID: secret(str(), { near: "Lock" }) });
export interface VariableLock extends Static<typeof HeldLockSchema> {}

const metadata = {
  Namespace: str(),
  Path: str(),
  Lock: ptr(HeldLockSchema),
  CreateIndex: uint(),
  CreateTime: nanos(),
  ModifyIndex: uint(),
  ModifyTime: nanos(),
};
/** A variable in list responses. Times are in nanoseconds. */
export const VariableMetadataSchema = struct("VariableMetadata", metadata);
export interface VariableMetadata extends Static<typeof VariableMetadataSchema> {}

/** A decrypted variable. `Items` is present only if the caller has permission to read it. */
export const DecryptedVariableSchema = struct("VariableDecrypted", {
  ...metadata,
  Items: omit(secret(map(str()), { near: "Path" })),
});

/** The fields of a variable that filter expressions can use. */
export const VariableFilterSchema = struct("VariableEncrypted", { VariableMetadata: VariableMetadataSchema });

/** A variable as it is stored: its items are ciphertext. */
export interface EncryptedVariable extends VariableMetadata {
  KeyID: string;
  /** Base64: nonce, ciphertext and tag of AES-256-GCM; namespace and path are authenticated with it. */
  Data: string;
  /**
   * The lock cannot be acquired before this time (ms), because its previous holder may not yet know that it lost it.
   */
  FreeAtMs: number;
}
