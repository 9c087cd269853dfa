// A tenant is one namespace from its creation to its deletion: `NAME@INDEX`, with its CreateIndex. Older servers do not
// send that, and their allocations are of `NAME<INDEX`, the namespace that had the name at the allocation's index.
import { createHash } from "node:crypto";

import { INGRESS_JOB } from "@steppe/structs";

import type { TaskNamespace } from "../contract/image-source.js";

/** No namespace has this name. */
export const EVERYBODY = "*";

export function tenantOf({ namespace, namespaceIndex, allocationIndex }: TaskNamespace): string {
  if (namespace === "default") return namespace;
  if (namespaceIndex) return `${namespace}@${namespaceIndex}`;
  return allocationIndex ? `${namespace}<${allocationIndex}` : namespace;
}

const namespaceOf = (tenant: string): string => tenant.replace(/[@<].*/, "");

/** Only operators choose the ingress's image, so HTTPS never waits for a proof of what a team has pulled too. */
export const isIngress = (tenant: string): boolean => namespaceOf(tenant) === INGRESS_JOB.Namespace;

const earliestCreation = (tenant: string): number => Number(/@(.*)/.exec(tenant)?.[1] ?? 0);
const latestCreation = (tenant: string): number => Number(/[@<](.*)/.exec(tenant)?.[1] ?? Infinity);

export const isSameTenant = (a: string, b: string): boolean =>
  namespaceOf(a) === namespaceOf(b) &&
  earliestCreation(a) <= latestCreation(b) &&
  earliestCreation(b) <= latestCreation(a);

export const shortHash = (text: string): string => createHash("sha256").update(text).digest("hex").slice(0, 32);

/** A part of the tag of a stored image. A tenant has characters that a tag may not. */
export const markOf = (tenant: string): string => `:${shortHash(tenant)}-`;
