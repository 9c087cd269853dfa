import {
  type AclPolicy,
  type AclRole,
  type AclToken,
  type AuthMethod,
  type BindingRule,
  CONSUL_RULES_LOG_VERSION,
  type OneTimeToken,
} from "@steppe/structs";
import { errors } from "../../errors.js";
import { changedSince, type LeaderDecision } from "../../rules/retention.js";
import type { RowOf } from "../../schema/tables.js";
import type { Txn } from "../../txn.js";
import { command } from "../command.js";

export interface AclWriteResult {
  index: number;
}

/** Includes the rows as this entry wrote them. A handler that read them from the state could see later writes. */
export interface WrittenRows<Row> extends AclWriteResult {
  rows: Row[];
}

/** The key of the `meta` row whose ModifyIndex is the index of the ACL bootstrap. */
export const ACL_BOOTSTRAP_KEY = "aclBootstrap";

export interface AclBootstrapPayload {
  token: AclToken;
  /** The index in the operator's reset file; 0 if there is no file. */
  resetIndex: number;
}

/** Creates the first management token. Rejected after a bootstrap, unless `resetIndex` is that bootstrap's index. */
export const aclBootstrap = command<AclBootstrapPayload, WrittenRows<AclToken>>({
  apply: (txn, { token, resetIndex }) => {
    const copied = txn.uses("keepBootstrapped") ? copiedBootstrapIndex(txn.list("aclTokens")) : 0;
    const done = txn.get("meta", ACL_BOOTSTRAP_KEY)?.ModifyIndex ?? copied;
    if (done !== 0 && done !== resetIndex) throw errors.aclBootstrapped({ index: done });
    if (txn.byIndex("aclTokens", "bySecret", token.SecretID).length > 0) throw errors.aclSecretTaken();
    txn.put("meta", { Key: ACL_BOOTSTRAP_KEY, Value: token.AccessorID, CreateIndex: 0, ModifyIndex: 0 });
    return putAll(txn, "aclTokens", [token]);
  },
});

/** A region that has followed another has its tokens, but no record of the bootstrap. Returns 0 for a new cluster. */
export function copiedBootstrapIndex(tokens: Iterable<AclToken>): number {
  const copied = [...tokens].filter(({ Global }) => Global);
  return copied.reduce((oldest, { CreateIndex }) => Math.min(oldest || Infinity, CreateIndex), 0);
}

export const aclTokenUpsert = command<{ tokens: AclToken[]; checkIndex?: number }, WrittenRows<AclToken>>({
  apply: (txn, { tokens, checkIndex }) => {
    putTokens(txn, tokens, checkIndex);
    return { index: txn.index, rows: tokens };
  },
});

/** Secrets must be unique. With `checkIndex`, the write is a check-and-set on the token's ModifyIndex. */
export function putTokens(txn: Txn, tokens: readonly AclToken[], checkIndex?: number): void {
  for (const token of tokens) {
    const existing = txn.get("aclTokens", token.AccessorID);
    if (checkIndex !== undefined && (existing?.ModifyIndex ?? 0) !== checkIndex) throw errors.aclChanged();
    const [holder] = txn.byIndex("aclTokens", "bySecret", token.SecretID);
    if (holder && holder.AccessorID !== token.AccessorID) throw errors.aclSecretTaken();
    txn.put("aclTokens", token);
  }
}

export const aclTokenDelete = command<{ accessorIDs: string[] }, AclWriteResult>({
  apply: (txn, { accessorIDs }) => deleteTokens(txn, accessorIDs),
});

export const aclPolicyUpsert = command<{ policies: AclPolicy[] }, WrittenRows<AclPolicy>>({
  needs: ({ policies }) =>
    policies.some(({ RulesJSON }) => RulesJSON?.Consul)
      ? { name: "rules for services and keys in a policy", since: CONSUL_RULES_LOG_VERSION }
      : undefined,
  apply: (txn, { policies }) => putAll(txn, "aclPolicies", policies),
});

export const aclPolicyDelete = command<{ names: string[] }, AclWriteResult>({
  apply: (txn, { names }) => deleteAll(txn, "aclPolicies", names),
});

/** Role names must be unique. With `checkPolicies`, a role that names an unknown policy is rejected. */
export const aclRoleUpsert = command<{ roles: AclRole[]; checkPolicies?: boolean }, WrittenRows<AclRole>>({
  apply: (txn, { roles, checkPolicies = true }) => {
    for (const role of roles) {
      const missing = checkPolicies && role.Policies.find(({ Name }) => !txn.get("aclPolicies", Name));
      if (missing) throw errors.aclPolicyMissing({ name: missing.Name });
      const [holder] = txn.byIndex("aclRoles", "byName", role.Name);
      if (holder && holder.ID !== role.ID) throw errors.aclRoleNameTaken({ name: role.Name });
      txn.put("aclRoles", role);
    }
    return { index: txn.index, rows: roles };
  },
});

export const aclRoleDelete = command<{ ids: string[] }, AclWriteResult>({
  apply: (txn, { ids }) => deleteAll(txn, "aclRoles", ids),
});

/** At most one method of a type is its default. */
export const authMethodUpsert = command<{ methods: AuthMethod[] }, WrittenRows<AuthMethod>>({
  apply: (txn, { methods }) => {
    for (const method of methods) {
      const other = txn.list("authMethods").find((row) => row.Default && row.Name !== method.Name);
      if (method.Default && other?.Type === method.Type) {
        throw errors.authMethodDefaultTaken({ type: method.Type, name: other.Name });
      }
      txn.put("authMethods", method);
    }
    return { index: txn.index, rows: methods };
  },
});

/** Also deletes the method's Consul binding rules, so that they cannot apply to a later method of the same name. */
export const authMethodDelete = command<{ names: string[] }, AclWriteResult>({
  apply: (txn, { names }) => {
    for (const name of names)
      for (const { ID } of txn.byIndex("consulBindingRules", "byMethod", name)) txn.delete("consulBindingRules", ID);
    return deleteAll(txn, "authMethods", names);
  },
});

export const bindingRuleUpsert = command<{ rules: BindingRule[] }, WrittenRows<BindingRule>>({
  apply: (txn, { rules }) => {
    for (const rule of rules) {
      if (!txn.get("authMethods", rule.AuthMethod)) throw errors.authMethodMissing({ name: rule.AuthMethod });
    }
    return putAll(txn, "bindingRules", rules);
  },
});

export const bindingRuleDelete = command<{ ids: string[] }, AclWriteResult>({
  apply: (txn, { ids }) => deleteAll(txn, "bindingRules", ids),
});

/** A token has at most one one-time token: a new one replaces the previous one. */
export const oneTimeTokenUpsert = command<{ token: OneTimeToken }, AclWriteResult>({
  apply: (txn, { token }) => putAll(txn, "oneTimeTokens", [token]),
});

/** Consumes a one-time token. It is rejected if already used, so only one of two concurrent exchanges succeeds. */
export const oneTimeTokenExchange = command<{ accessorID: string; secretID: string }, AclWriteResult>({
  apply: (txn, { accessorID, secretID }) => {
    if (txn.get("oneTimeTokens", accessorID)?.OneTimeSecretID !== secretID) throw errors.aclDenied();
    txn.delete("oneTimeTokens", accessorID);
    return { index: txn.index };
  },
});

/** Deletes expired tokens. The leader lists them, because commands cannot read a clock. */
export const aclExpire = command<
  { accessorIDs: string[]; oneTimeAccessorIDs: string[] } & LeaderDecision,
  AclWriteResult
>({
  fieldsSince: { decidedAt: 3 },
  apply: (txn, { accessorIDs, oneTimeAccessorIDs, decidedAt }) => {
    // A new one-time token has the key of the expired one that it replaces.
    const expired = oneTimeAccessorIDs.filter((id) => !changedSince(txn.get("oneTimeTokens", id), decidedAt));
    deleteAll(txn, "oneTimeTokens", expired);
    return deleteTokens(txn, accessorIDs);
  },
});

/** Deletes tokens together with their Consul grants. */
export function deleteTokens(txn: Txn, accessorIDs: readonly string[]): AclWriteResult {
  for (const id of accessorIDs) txn.delete("consulTokenGrants", id);
  return deleteAll(txn, "aclTokens", accessorIDs);
}

type AclTable = "aclTokens" | "aclPolicies" | "aclRoles" | "authMethods" | "bindingRules" | "oneTimeTokens";

function putAll<T extends AclTable>(txn: Txn, table: T, rows: RowOf<T>[]): WrittenRows<RowOf<T>> {
  return { index: txn.index, rows: rows.map((row) => txn.put(table, row)) };
}

function deleteAll(txn: Txn, table: AclTable, keys: readonly string[]): AclWriteResult {
  for (const key of keys) txn.delete(table, key);
  return { index: txn.index };
}
