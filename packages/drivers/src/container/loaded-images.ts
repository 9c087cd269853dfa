// All namespaces share the image names of an engine. So the names in an archive belong to the allocation that loads
// it: they are files beside the state of its tasks, which outlast the agent and are removed with the allocation.
import { createHash } from "node:crypto";
import { mkdir } from "node:fs/promises";
import * as path from "node:path";
import { PassThrough, pipeline, Readable } from "node:stream";

import { compressionOf, DECOMPRESSORS, openRegularFile } from "@steppe/linux";
import { errorMessage, KeyedMutex } from "@steppe/shared";
import { readIfExists, writeDurably } from "@steppe/shared/small-file";

import { isNoRoom, type TaskConfig } from "../contract/driver.js";
import { errors } from "../contract/errors.js";
import type { TaskNamespace } from "../contract/image-source.js";
import type { Engine } from "../engine/engine.js";
import { progressFailure, progressLines } from "../engine/progress.js";
import type { ImageAccess } from "./image-access.js";
import { RELEASE } from "./image-cleaner.js";
import { inspectImage, listImages, readLayers, shortName } from "./image-details.js";
import { ARCHIVE_SOURCE } from "./image-owners.js";
import type { ImageSpace, Transfer } from "./image-space.js";
import { aborted } from "./images.js";
import { type ArchivedFile, filesIn, type ListedImage, withoutNames } from "./nameless-archive.js";
import { tenantOf } from "./tenants.js";

export type LoadingTask = TaskNamespace &
  Pick<TaskConfig, "allocationId" | "jobID" | "taskName" | "directories" | "stateDirectory" | "abort">;

const NAMES_MAX = 1_000;
/** How long an engine may go on with a load whose agent has died. */
const LOAD_MS_MAX = 30 * 60_000;
/** Tasks of one group often load the same archive at the same time. */
const writes = new KeyedMutex();
/** By an archive's content. Its second load finds the layers that the first has brought. */
const loads = new KeyedMutex();

/** Loads an archive without changing a name on the engine. Returns the ID of its first image. @throws `imageFailed` */
export async function loadArchive(
  { engine, access, space }: { readonly engine: Engine; readonly access: ImageAccess; readonly space: ImageSpace },
  api: "docker" | "libpod",
  file: string,
  task: LoadingTask,
): Promise<string> {
  try {
    const listed: ListedImage[] = [];
    let digests: string[] = [];
    const load = async (full: AbortSignal, onRefusal: () => void): Promise<string[]> => {
      digests = await sendArchive(engine, api, file, listed, AbortSignal.any([task.abort, full])).catch(
        (error: unknown) => {
          // An engine takes no layer before it has the list of the images.
          if (listed.length === 0) onRefusal();
          throw error;
        },
      );
      return digests.map((digest) => `sha256:${digest}`);
    };
    const wanted = { tenant: tenantOf(task), isPrivate: true, source: ARCHIVE_SOURCE, references: [] };
    const subject = [task.jobID, task.taskName, path.basename(file)].join();
    // An engine unpacks an archive to its end, so the room has to be known before.
    const files = await filesIn(readDecompressed(file, task.abort));
    const contents = files.map(({ digest }) => digest);
    const acquire = (full: AbortSignal): Promise<void> =>
      access.acquire(
        { ...wanted, subject, timeoutMs: LOAD_MS_MAX },
        (onRefusal) => load(full, onRefusal),
        () => Promise.resolve(new Set(contents)),
      );
    const transfer = {
      image: path.basename(file),
      subject: `${wanted.tenant},${subject}`,
      isForRelease: task.allocationId === RELEASE,
    };
    const guarded = async (): Promise<void> =>
      await space.guard({ ...transfer, ...(await estimateLoad(engine, files)) }, acquire);
    await Promise.race([loads.run(contents.join(), guarded), aborted(task.abort, transfer.image)]);
    if (digests[0] === undefined) throw new Error("the engine has reported no image");
    await recordNames(task, listed, digests);
    return `sha256:${digests[0]}`;
  } catch (error) {
    if (isNoRoom(error)) throw error;
    throw errors.imageFailed({ image: path.basename(file), reason: errorMessage(error) }, error);
  }
}

/** The engine stores the archive, and then unpacks the layers that it lacks. */
async function estimateLoad(
  engine: Engine,
  files: readonly ArchivedFile[],
): Promise<Pick<Transfer, "neededBytes" | "baseIds">> {
  const archived = new Set(files.map(({ digest }) => digest));
  const lacking = new Map(files.map(({ digest, bytes }) => [digest, bytes]));
  const baseIds = new Set<string>();
  for (const { Id } of await listImages(engine))
    for (const layer of (await readLayers(engine, Id)) ?? []) {
      // An engine unpacks the same layer again on top of another one.
      if (!archived.has(layer)) break;
      if (lacking.delete(layer)) baseIds.add(Id);
    }
  const sizes = [...files.map(({ storedBytes }) => storedBytes), ...lacking.values()];
  return { neededBytes: sizes.reduce((sum, bytes) => sum + bytes, 0), baseIds: [...baseIds] };
}

/** The ID of the image that a task of this allocation has loaded under this name. */
export const loadedImageId = (task: LoadingTask, name: string): Promise<string | undefined> =>
  readIfExists(recordFile(task, name));

/** The same, if this engine has the image. */
export async function findLoadedImage(engine: Engine, task: LoadingTask, name: string): Promise<string | undefined> {
  const id = await loadedImageId(task, name);
  return id !== undefined && (await inspectImage(engine, id)) ? id : undefined;
}

/** Returns the IDs of the loaded images, without `sha256:`. */
async function sendArchive(
  engine: Engine,
  api: "docker" | "libpod",
  file: string,
  listed: ListedImage[],
  signal: AbortSignal,
): Promise<string[]> {
  const body = Readable.from(withoutNames(readDecompressed(file, signal), listed));
  try {
    const response = await engine.stream({
      method: "POST",
      path: api === "libpod" ? "/libpod/images/load" : "/images/load?quiet=1",
      headers: { "Content-Type": "application/x-tar" },
      body,
      endless: true,
      signal,
    });
    let report = "";
    for await (const line of progressLines(response)) {
      const failure = progressFailure(line);
      if (failure !== undefined) throw new Error(failure);
      report += `${line.stream ?? line.Names?.join() ?? ""}\n`;
    }
    return report.match(/\b[0-9a-f]{64}\b/g) ?? [];
  } catch (error) {
    // The request reports a damaged archive as an unreachable engine.
    throw body.errored ?? error;
  } finally {
    body.destroy();
  }
}

async function* readDecompressed(file: string, signal: AbortSignal): AsyncGenerator<Buffer> {
  const handle = await openRegularFile(file);
  const packed = handle.createReadStream({ start: 0 });
  try {
    const compression = compressionOf((await handle.read({ position: 0 })).buffer);
    // Not every decompressor is iterable, or yields buffers.
    const plain = compression
      ? pipeline(await DECOMPRESSORS[compression](packed), new PassThrough(), () => undefined)
      : packed;
    // The stream's own `signal` option would emit an error before anything listens, which stops the process.
    for await (const chunk of plain as AsyncIterable<Buffer>) {
      signal.throwIfAborted();
      yield chunk;
    }
  } finally {
    packed.destroy();
  }
}

async function recordNames(
  task: LoadingTask,
  listed: readonly ListedImage[],
  digests: readonly string[],
): Promise<void> {
  if (listed.flatMap(({ names }) => names).length > NAMES_MAX)
    throw new Error(`the archive has more than ${NAMES_MAX} names`);
  const bySource = listed.map(({ source }) => digests.find((digest) => source.includes(digest)));
  // Where the archive does not show the IDs, the order decides: engines report the images as they are listed.
  const found = bySource.some(Boolean) ? bySource : digests;
  await mkdir(path.dirname(task.stateDirectory), { recursive: true, mode: 0o711 });
  for (const [index, { names }] of listed.entries()) {
    const digest = found[index];
    if (digest === undefined) continue;
    for (const file of names.map((name) => recordFile(task, name)))
      await writes.run(file, () => writeDurably(file, `sha256:${digest}`));
  }
}

function recordFile({ stateDirectory }: LoadingTask, name: string): string {
  const short = shortName(name).replace(/:latest$/, "");
  return path.join(path.dirname(stateDirectory), `${createHash("sha256").update(short).digest("hex")}.image`);
}
