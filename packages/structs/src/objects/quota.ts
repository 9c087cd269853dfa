import type { Static } from "@sinclair/typebox";
import type { Allocation } from "./allocation.js";
import { always, int, list, omit, ptr, str, struct, uint } from "../schema/builders.js";

/** How much of one kind of device: `gpu`, `nvidia/gpu`, or `nvidia/gpu/1080ti`. */
const QuotaDeviceSchema = struct("RequestedDevice", { Name: str(), Count: uint(1) });

/** Of every amount: 0 is no limit, a negative one allows nothing. CPU in MHz, sizes in MB (of 1024 * 1024 bytes). */
export const QuotaResourcesSchema = struct("QuotaResources", {
  CPU: int(),
  Cores: int(),
  MemoryMB: int(),
  MemoryMaxMB: int(),
  Devices: list(QuotaDeviceSchema),
  Storage: ptr(struct("QuotaStorageResources", { VariablesMB: int(), HostVolumesMB: int() })),
});
export interface QuotaResources extends Static<typeof QuotaResourcesSchema> {}

export const QuotaLimitSchema = struct("QuotaLimit", {
  Region: str(),
  RegionLimit: ptr(QuotaResourcesSchema),
  /** The older place of `Storage.VariablesMB`. */
  VariablesLimit: omit(int()),
  Hash: omit(str()),
});
export interface QuotaLimit extends Static<typeof QuotaLimitSchema> {}

/** What all allocations and variables of the namespaces that it is attached to may take together, by region. */
export const QuotaSpecSchema = struct("QuotaSpec", {
  Name: str(),
  Description: str(),
  Limits: always(list(QuotaLimitSchema), []),
  Hash: omit(str()),
  CreateIndex: uint(),
  ModifyIndex: uint(),
});
export interface QuotaSpec extends Static<typeof QuotaSpecSchema> {}

/** What is taken of a quota in this region. Devices by `vendor/type/name`. */
export interface QuotaAmounts {
  CPU: number;
  Cores: number;
  MemoryMB: number;
  MemoryMaxMB: number;
  Devices: Record<string, number>;
  VariableBytes: number;
}

/** The row that keeps count of a quota. */
export interface QuotaUsage extends QuotaAmounts {
  Name: string;
  CreateIndex: number;
  ModifyIndex: number;
}

export const noAmounts = (): QuotaAmounts => ({
  CPU: 0,
  Cores: 0,
  MemoryMB: 0,
  MemoryMaxMB: 0,
  Devices: {},
  VariableBytes: 0,
});

/** What an allocation takes of its namespace's quota: what its tasks ask for, whether they run at the same time or not. */
export function allocationAmounts({ AllocatedResources }: Pick<Allocation, "AllocatedResources">): QuotaAmounts {
  const sum = noAmounts();
  for (const task of Object.values(AllocatedResources.Tasks ?? {})) {
    const cores = task.Cpu.ReservedCores?.length ?? 0;
    sum.Cores += cores;
    if (cores === 0) sum.CPU += task.Cpu.CpuShares;
    sum.MemoryMB += task.Memory.MemoryMB;
    sum.MemoryMaxMB += task.Memory.MemoryMaxMB || task.Memory.MemoryMB;
    for (const { Vendor, Type, Name, DeviceIDs } of task.Devices ?? []) {
      const key = `${Vendor}/${Type}/${Name}`;
      sum.Devices[key] = (sum.Devices[key] ?? 0) + (DeviceIDs?.length ?? 0);
    }
  }
  return sum;
}

const PLAIN = ["CPU", "Cores", "MemoryMB", "MemoryMaxMB", "VariableBytes"] as const;

/** `into` and `times` as much as `amounts`; devices of which none is left are left out. */
export function addAmounts(into: QuotaAmounts, amounts: QuotaAmounts, times = 1): QuotaAmounts {
  const sum = { ...noAmounts(), Devices: { ...into.Devices } };
  for (const key of PLAIN) sum[key] = into[key] + times * amounts[key];
  for (const [name, count] of Object.entries(amounts.Devices)) {
    const left = (sum.Devices[name] ?? 0) + times * count;
    if (left === 0) delete sum.Devices[name];
    else sum.Devices[name] = left;
  }
  return sum;
}

export const isZero = (amounts: QuotaAmounts): boolean =>
  PLAIN.every((key) => amounts[key] === 0) && Object.keys(amounts.Devices).length === 0;

/** Whether less is taken of something than before: somebody who waits may get it. */
export function hasShrunk(before: QuotaAmounts, after: QuotaAmounts): boolean {
  return (
    PLAIN.some((key) => after[key] < before[key]) ||
    Object.entries(before.Devices).some(([name, count]) => (after.Devices[name] ?? 0) < count)
  );
}

const BYTES_PER_MB = 1024 * 1024;

/**
 * Where a limit does not take what is asked for beside what is used: one text for each dimension, empty if it does. What
 * is not asked for is never exceeded, however much of it is used.
 */
export function quotaExcess(limit: QuotaLimit | undefined, used: QuotaAmounts, asked: QuotaAmounts): string[] {
  const most = limit?.RegionLimit;
  if (!limit || !most) return [];
  const excess: string[] = [];
  const check = (dimension: string, max: number, have: number, want: number): void => {
    if (want <= 0 || max === 0) return;
    const needed = have + want;
    const allowed = Math.max(max, 0);
    if (needed > allowed) excess.push(`${dimension} exhausted (${needed} needed > ${allowed} limit)`);
  };
  check("cpu", most.CPU, used.CPU, asked.CPU);
  check("cores", most.Cores, used.Cores, asked.Cores);
  check("memory", most.MemoryMB, used.MemoryMB, asked.MemoryMB);
  check("memory max", most.MemoryMaxMB, used.MemoryMaxMB, asked.MemoryMaxMB);
  for (const { Name, Count } of most.Devices ?? []) {
    const of = (amounts: QuotaAmounts): number => devicesOf(amounts, Name);
    // A device is listed to be limited: none of it means none.
    check(`device ${Name}`, Count === 0 ? -1 : Count, of(used), of(asked));
  }
  const variablesMB = most.Storage?.VariablesMB || (limit.VariablesLimit ?? 0);
  check("variables", variablesMB * BYTES_PER_MB, used.VariableBytes, asked.VariableBytes);
  return excess;
}

/** How many devices a name covers: of a type, of a vendor's type, or of one model. */
export function devicesOf({ Devices }: QuotaAmounts, name: string): number {
  const wanted = name.split("/");
  let count = 0;
  for (const [full, held] of Object.entries(Devices)) {
    const [vendor, type, ...model] = full.split("/");
    const parts = wanted.length === 1 ? [type] : wanted.length === 2 ? [vendor, type] : [vendor, type, model.join("/")];
    const asked = wanted.length > 2 ? [wanted[0], wanted[1], wanted.slice(2).join("/")] : wanted;
    if (parts.every((part, i) => part === asked[i])) count += held;
  }
  return count;
}
