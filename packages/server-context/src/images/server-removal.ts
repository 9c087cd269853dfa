import type { ReadView } from "@steppe/state";
import { blobKeysOf } from "@steppe/structs";

import { errors } from "./errors.js";
import type { ImageServer } from "./image-store.js";

/** A new server has its vote before it has the images. @throws if only the server `id` has a file of one */
export async function requireOtherCopies(view: ReadView, servers: readonly ImageServer[], id: string): Promise<void> {
  const leaving = servers.find((server) => server.id === id);
  const keys = new Set([...view.scan("images")].filter(({ IsComplete }) => IsComplete).flatMap(blobKeysOf));
  if (!leaving || servers.length === 1 || keys.size === 0) return;
  const heldBy = ({ holder }: ImageServer): Promise<string[]> => holder.holdings([...keys]).catch(() => []);
  const [own = [], ...others] = await Promise.all([leaving, ...servers.filter((each) => each !== leaving)].map(heldBy));
  const elsewhere = new Set(others.flat());
  if (own.some((key) => !elsewhere.has(key))) throw errors.onlyCopy({ server: leaving.name });
}
