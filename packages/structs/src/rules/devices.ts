// What servers and node agents both know about devices, and about custom resources whose instances have IDs.
import type { NodeDevice } from "../objects/nodes/node.js";
import type { AllocatedDevice, AllocatedResources, AllocatedTaskResources } from "../objects/resources.js";

type DeviceKind = Pick<NodeDevice, "Vendor" | "Type">;

/** The only kind of device that a node agent finds. */
export const NVIDIA_GPU: DeviceKind = { Vendor: "nvidia", Type: "gpu" };

/** The UUIDs of the NVIDIA cards that a task holds. */
export const gpuIdsOf = (resources: AllocatedTaskResources | undefined): string[] =>
  (resources?.Devices ?? [])
    .filter(({ Vendor, Type }) => Vendor === NVIDIA_GPU.Vendor && Type === NVIDIA_GPU.Type)
    .flatMap(({ DeviceIDs }) => DeviceIDs ?? []);

/** The devices and the instances of resources that a task holds, for display. */
export const heldInstances = ({ Devices, CustomIDs }: AllocatedTaskResources): { name: string; id: string }[] => [
  ...(Devices ?? []).flatMap((device) => (device.DeviceIDs ?? []).map((id) => ({ name: deviceName(device), id }))),
  ...Object.entries(CustomIDs ?? {}).flatMap(([name, ids]) => (ids ?? []).map((id) => ({ name, id }))),
];

/** Whether a request for `TYPE`, `VENDOR/TYPE` or `VENDOR/TYPE/MODEL` can mean a device of this kind. */
export function requestsKind(name: string, { Vendor, Type }: DeviceKind): boolean {
  const [first, second] = name.split("/");
  return second === undefined ? first === Type : first === Vendor && second === Type;
}

export const deviceName = ({ Vendor, Type, Name }: Omit<AllocatedDevice, "DeviceIDs">): string =>
  `${Vendor}/${Type}/${Name}`;

/** Identifies one device on a node. The model is left out, because a new driver can rename it. */
export const deviceKey = ({ Vendor, Type }: DeviceKind, id: string): string => `device ${id} (${Vendor}/${Type})`;

export const resourceKey = (name: string, id: string): string => `instance ${id} of the resource "${name}"`;

/** The keys of all devices and instances of resources that an allocation holds. Users see them in task events. */
export function instanceKeys({ Tasks }: AllocatedResources): string[] {
  return Object.values(Tasks ?? {}).flatMap(({ Devices, CustomIDs }) => [
    ...(Devices ?? []).flatMap((device) => (device.DeviceIDs ?? []).map((id) => deviceKey(device, id))),
    ...Object.entries(CustomIDs ?? {}).flatMap(([name, ids]) => (ids ?? []).map((id) => resourceKey(name, id))),
  ]);
}

/** A device's attribute as it would be written in a job. */
export function attributeText(value: unknown): string {
  if (typeof value !== "object" || value === null) return String(value);
  const fields = value as Record<string, unknown>;
  const unit = typeof fields["Unit"] === "string" && fields["Unit"] !== "" ? ` ${fields["Unit"]}` : "";
  for (const key of ["Int", "Float", "FloatVal", "IntVal", "String", "StringVal", "Bool", "BoolVal"]) {
    const field = fields[key];
    if (typeof field === "number" || typeof field === "string" || typeof field === "boolean") return `${field}${unit}`;
  }
  return JSON.stringify(value);
}
