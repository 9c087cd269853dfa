import { createHash } from "node:crypto";

/** A hash of an object's content, by which regions compare their replicas. */
export function contentHash(...parts: readonly unknown[]): string {
  return createHash("sha256").update(JSON.stringify(parts)).digest("base64");
}
