import {
  addAmounts,
  allocationAmounts,
  isZero,
  noAmounts,
  type QuotaAmounts,
  quotaExcess,
  type QuotaUsage,
  terminalStatus,
} from "@steppe/structs";
import { errors } from "../../errors.js";
import type { Allocation, EncryptedVariable, Namespace } from "../../schema/rows.js";
import type { Txn } from "../../txn.js";

/** A transaction's changes to quota usage, by quota name. */
export type QuotaDeltas = Map<string, QuotaAmounts>;

/** The size of a variable's ciphertext, computed from its base64 length. */
const variableBytes = (row: EncryptedVariable): number => Math.floor((row.Data.length * 3) / 4);

const amountsOf = (alloc: Allocation | undefined): QuotaAmounts | undefined =>
  alloc && !terminalStatus(alloc) ? allocationAmounts(alloc) : undefined;

/** Records an allocation's effect on quota usage. Returns at once if there are no quotas. */
export function allocationUsage(
  deltas: QuotaDeltas,
  before: Allocation | undefined,
  after: Allocation | undefined,
  txn: Txn,
): void {
  if (txn.count("quotas") === 0) return;
  const held = amountsOf(before);
  const holds = amountsOf(after);
  if (held === undefined && holds === undefined) return;
  if (held && holds && before?.AllocatedResources === after?.AllocatedResources) return;
  recordChange(deltas, (after ?? before)?.Namespace ?? "", txn, held, holds);
}

export function variableUsage(
  deltas: QuotaDeltas,
  before: EncryptedVariable | undefined,
  after: EncryptedVariable | undefined,
  txn: Txn,
): void {
  if (txn.count("quotas") === 0) return;
  const amounts = (row: EncryptedVariable | undefined) => row && { ...noAmounts(), VariableBytes: variableBytes(row) };
  recordChange(deltas, (after ?? before)?.Namespace ?? "", txn, amounts(before), amounts(after));
}

/** Moves a namespace's usage to its new quota. */
export function namespaceUsage(
  deltas: QuotaDeltas,
  before: Namespace | undefined,
  after: Namespace | undefined,
  txn: Txn,
): void {
  const [left, joined] = [before?.Quota ?? "", after?.Quota ?? ""];
  if (left === joined) return;
  const name = (after ?? before)?.Name ?? "";
  const total = namespaceAmounts(txn, name);
  if (left !== "") add(deltas, left, total, -1);
  if (joined !== "") add(deltas, joined, total, 1);
}

function namespaceAmounts(txn: Txn, namespace: string): QuotaAmounts {
  const total = txn.allocatedIn(namespace);
  for (const row of txn.list("variables", { prefix: `${namespace}\0` })) total.VariableBytes += variableBytes(row);
  return total;
}

function recordChange(
  deltas: QuotaDeltas,
  namespace: string,
  txn: Txn,
  before: QuotaAmounts | undefined,
  after: QuotaAmounts | undefined,
): void {
  const quota = txn.get("namespaces", namespace)?.Quota;
  if (!quota) return;
  if (before) add(deltas, quota, before, -1);
  if (after) add(deltas, quota, after, 1);
}

function add(deltas: QuotaDeltas, quota: string, amounts: QuotaAmounts, times: number): void {
  deltas.set(quota, addAmounts(deltas.get(quota) ?? noAmounts(), amounts, times));
}

/** Adds the deltas to the usage rows, writing each once. Deleted quotas are skipped. */
export function updateQuotas(txn: Txn, deltas: QuotaDeltas): void {
  for (const name of [...deltas.keys()].sort()) {
    const { Ports: ports = 0, ...delta } = deltas.get(name) as QuotaAmounts;
    const row = txn.get("quotaUsages", name);
    if (!row) continue;
    const usage: QuotaUsage = { ...row, ...addAmounts(row, delta) };
    if (row.Ports !== undefined) usage.Ports = row.Ports + ports;
    if (!isZero(delta) || usage.Ports !== row.Ports) txn.put("quotaUsages", usage);
  }
}

/**
 * Starts or stops counting a quota's ports. Servers before log version 6 do not count them, so the usage of other
 * quotas must stay without the field.
 */
export function setPortCounting(txn: Txn, quota: string, isCounted: boolean): void {
  const row = txn.get("quotaUsages", quota);
  if (!row || isCounted === (row.Ports !== undefined)) return;
  const { Ports: _, ...usage } = row;
  txn.put("quotaUsages", isCounted ? { ...usage, Ports: countPorts(txn, quota) } : usage);
}

function countPorts(txn: Txn, quota: string): number {
  let ports = 0;
  for (const { Name, Quota } of txn.list("namespaces")) if (Quota === quota) ports += txn.allocatedIn(Name).Ports ?? 0;
  return ports;
}

/** @throws `quotaVariables` if the write makes the namespace exceed its quota. A shrinking variable never does. */
export function checkVariableQuota(
  txn: Txn,
  before: EncryptedVariable | undefined,
  after: EncryptedVariable,
  region: string | undefined,
): void {
  const name = txn.get("namespaces", after.Namespace)?.Quota;
  const quota = name ? txn.get("quotas", name) : undefined;
  if (!quota || region === undefined) return;
  const limit = quota.Limits.find(({ Region }) => Region === region);
  const more = { ...noAmounts(), VariableBytes: variableBytes(after) - (before ? variableBytes(before) : 0) };
  const [reason] = quotaExcess(limit, txn.get("quotaUsages", quota.Name) ?? noAmounts(), more);
  if (reason !== undefined) throw errors.quotaVariables({ quota: quota.Name, reason });
}
