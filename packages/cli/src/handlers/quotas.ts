import { QUOTA_FIELDS } from "@steppe/structs/fields";

import { errors } from "../errors.js";
import type { Invocation } from "../invocation.js";
import { applyResource } from "./resources.js";
import { fileFormat, readSpecification } from "./specification.js";

interface Resources {
  readonly CPU: number;
  readonly Cores: number;
  readonly MemoryMB: number;
  readonly MemoryMaxMB: number;
  readonly Devices: readonly { readonly Name: string; readonly Count: number }[] | null;
  readonly Storage: { readonly VariablesMB: number; readonly HostVolumesMB: number } | null;
}

interface Limit {
  readonly Region: string;
  readonly RegionLimit: Resources | null;
  readonly VariablesLimit?: number;
  readonly Hash?: string;
}

interface Quota {
  readonly Name: string;
  readonly Description: string;
  readonly Limits: readonly Limit[];
}

interface Usage {
  readonly Used: Readonly<Record<string, Limit>>;
}

export async function applyQuota(invocation: Invocation): Promise<number> {
  const path = invocation.arg(0);
  const body = await readSpecification(invocation, path, QUOTA_FIELDS, fileFormat(invocation));
  const name = body["Name"];
  if (typeof name !== "string" || name === "") throw errors.file({ path, reason: "it has no name" });
  const limits = Array.isArray(body["Limits"]) ? (body["Limits"] as Partial<Limit>[]) : [];
  await warnOfUnknownRegions(invocation, limits);
  if (limits.some(({ RegionLimit }) => RegionLimit?.Storage?.HostVolumesMB))
    invocation.note("Warning: storage.host_volumes has no effect: the size of host volumes is not limited.");
  return applyResource(invocation, "quota", body, name);
}

/** A region may join later; until then a limit of it holds nowhere, which a misspelt name would never tell. */
async function warnOfUnknownRegions(invocation: Invocation, limits: readonly Partial<Limit>[]): Promise<void> {
  const named = limits.flatMap(({ Region }) => Region || []);
  const regions = named.length === 0 ? [] : await invocation.api.get<string[]>("/v1/regions");
  for (const region of named.filter((one) => !regions.includes(one)))
    invocation.note(
      `Warning: no region is called "${region}" (${regions.join(", ")}): this limit has no effect there.`,
    );
}

/** A quota with what is taken of it in the region that is asked. */
export async function showQuota(invocation: Invocation): Promise<number> {
  const { api, out } = invocation;
  const path = encodeURIComponent(invocation.arg(0));
  const quota = await api.get<Quota>(`/v1/quota/${path}`);
  if (await invocation.printed(quota)) return 0;
  const { Used } = await api.get<Usage>(`/v1/quota/usage/${path}`);
  out.pairs([
    ["Name", quota.Name],
    ["Description", quota.Description],
    ["Limits", quota.Limits.length],
  ]);
  out.line();
  out.heading("Quota Limits");
  out.table(
    ["Region", "CPU Usage", "Core Usage", "Memory Usage", "Memory Max Usage", "Variables Usage"],
    quota.Limits.map((limit) => [limit.Region, ...usageCells(limit, Used[limit.Hash ?? ""]?.RegionLimit)]),
  );
  const devices = quota.Limits.flatMap((limit) => deviceRows(limit, Used[limit.Hash ?? ""]?.RegionLimit));
  if (devices.length === 0) return 0;
  out.line();
  out.heading("Device Limits");
  out.table(["Region", "Device", "Usage"], devices);
  return 0;
}

const share = (used: number | undefined, limit: number): string =>
  `${used ?? "-"} / ${limit === 0 ? "inf" : Math.max(limit, 0)}`;

function usageCells({ RegionLimit, VariablesLimit }: Limit, used: Resources | null | undefined): string[] {
  const { CPU = 0, Cores = 0, MemoryMB = 0, MemoryMaxMB = 0, Storage } = RegionLimit ?? {};
  const variables = Storage?.VariablesMB || (VariablesLimit ?? 0);
  return [
    share(used?.CPU, CPU),
    share(used?.Cores, Cores),
    share(used?.MemoryMB, MemoryMB),
    share(used?.MemoryMaxMB, MemoryMaxMB),
    share(used?.Storage?.VariablesMB, variables),
  ];
}

function deviceRows({ Region, RegionLimit }: Limit, used: Resources | null | undefined): string[][] {
  return (RegionLimit?.Devices ?? []).map(({ Name, Count }) => [
    Region,
    Name,
    `${used?.Devices?.find((device) => device.Name === Name)?.Count ?? "-"} / ${Count}`,
  ]);
}

/** The quota and its usage as JSON. */
export async function inspectQuota(invocation: Invocation): Promise<number> {
  const path = encodeURIComponent(invocation.arg(0));
  const [Spec, usage] = [
    await invocation.api.get<Quota>(`/v1/quota/${path}`),
    await invocation.api.get<Usage>(`/v1/quota/usage/${path}`),
  ];
  const both = { Spec, Usage: usage };
  if (!(await invocation.printed(both))) invocation.out.json(both);
  return 0;
}
