import type { Propose } from "@steppe/peers";
import { errorMessage } from "@steppe/shared";
import { imageKey, type PayloadOf } from "@steppe/state";
import { blobKeysOf, type StoredImage } from "@steppe/structs";

import { blobOf } from "./blob-files.js";
import { errors } from "./errors.js";
import type { CopyStatus, ImageServer } from "./image-store.js";

/**
 * Takes the next step of a push, on the leader. The client uploads what is `Missing` to any server, and repeats the
 * request until the image is complete. So a first push, a continued one and the repair of a lost file are the same.
 */
export async function advancePush(
  propose: Propose,
  servers: readonly ImageServer[],
  payload: PayloadOf<"imageBegin">,
): Promise<{ Missing: string[]; IsComplete: boolean }> {
  const { result: image } = await propose("imageBegin", payload);
  const absent = await missingDigests(servers, image);
  if (absent.length > 0) return { Missing: absent, IsComplete: false };
  const voters = servers.filter(({ isVoter }) => isVoter);
  const needed = Math.floor(voters.length / 2) + 1;
  const statuses = await copyUntil(needed, voters, image);
  if (statuses.filter(({ isDone }) => isDone).length >= needed)
    return { Missing: [], IsComplete: (await propose("imageComplete", { image })).result };
  const failed = statuses.filter(({ error }) => error !== undefined);
  // The only copy of a file may have turned out to be damaged, or its server may have died.
  const Missing = failed.length > 0 ? await missingDigests(servers, image) : [];
  if (Missing.length > 0 || voters.length - failed.length >= needed) return { Missing, IsComplete: false };
  const reasons = failed.map(({ name, error, isFull }) => (isFull ? error : `${name}: ${error}`)).join("; ");
  if (failed.some(({ isFull }) => isFull)) throw errors.noRoomForMajority({ reasons });
  throw errors.noImageMajority({ needed, count: voters.length, reasons });
}

/** The files that no server in reach has. */
async function missingDigests(servers: readonly ImageServer[], image: StoredImage): Promise<string[]> {
  const keys = blobKeysOf(image);
  const held = new Set((await Promise.all(servers.map(({ holder }) => holder.holdings(keys).catch(() => [])))).flat());
  return keys.filter((key) => !held.has(key)).map((key) => blobOf(key).Digest);
}

/** Resolves when `needed` servers have the image, or when all have responded. */
function copyUntil(
  needed: number,
  servers: readonly ImageServer[],
  image: StoredImage,
): Promise<(CopyStatus & { name: string })[]> {
  return new Promise((resolve) => {
    const statuses: (CopyStatus & { name: string })[] = [];
    for (const { name, holder } of servers) {
      const add = (status: CopyStatus): void => {
        statuses.push({ ...status, name });
        if (statuses.length === servers.length || statuses.filter(({ isDone }) => isDone).length >= needed)
          resolve([...statuses]);
      };
      holder.copy(imageKey(image)).then(add, (error: unknown) => add({ isDone: false, error: errorMessage(error) }));
    }
  });
}
