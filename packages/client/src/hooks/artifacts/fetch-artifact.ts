import {
  chmod,
  cp,
  type FileHandle,
  lstat,
  mkdir,
  mkdtemp,
  readdir,
  realpath,
  rename,
  rm,
  rmdir,
  unlink,
} from "node:fs/promises";
import * as path from "node:path";
import { fileURLToPath } from "node:url";

import {
  assertResolvesInside,
  assertRealPathInside,
  chownTree,
  isWithin,
  descriptorPath,
  emptyDirectory,
  makeDirectoryInside,
  openDirectory,
  type TaskOwner,
} from "@steppe/linux";
import { errorMessage, Glob } from "@steppe/shared";
import type { Artifact } from "@steppe/structs";

import { exists } from "../../directory/allocation-directory.js";
import { resolveJobPath, type TaskLayout } from "../../directory/job-path.js";
import { errors } from "../../errors/index.js";
import { archiveKind, decompress, unpack } from "./archives.js";
import { fetchFromGcs, fetchFromS3 } from "./buckets.js";
import { findChecksum, verify } from "./checksum.js";
import { type Download, download, downloadText } from "./download.js";
import { cloneGit, cloneMercurial } from "./repository.js";
import { type ArtifactSettings, artifactSettings } from "./settings.js";
import { readSource, type Source } from "./source.js";

const SUMS_BYTES_MAX = 1024 * 1024;

/** A downloaded file, or a directory whose contents are the artifact. */
interface Fetched {
  readonly path: string;
  readonly isDirectory: boolean;
  readonly name: string;
  /** It was neither extracted from a tar or zip archive nor selected with `//`. */
  readonly isWholeDownload: boolean;
}

/**
 * Downloads an artifact with a go-getter address into the task's or the shared directory. Its fields must be
 * interpolated already.
 * @throws `artifactFailed`, which is recoverable, and `escapesDirectory`
 */
export async function fetchArtifact(
  artifact: Artifact,
  layout: TaskLayout,
  settings: ArtifactSettings = artifactSettings({}),
  owner?: TaskOwner,
): Promise<void> {
  const { task: taskDirectory, shared, secrets } = layout.directories;
  const destination = artifact.RelativeDest || "local/";
  // Without isolation `/alloc` is not the shared directory, and jobs expect such an artifact in their own.
  const isOwn = !layout.isolated && isWithin("/alloc", destination) && !isWithin(path.dirname(shared), destination);
  const target = resolveJobPath(layout, isOwn ? `.${destination}` : destination);
  const root = isWithin(shared, target) ? shared : taskDirectory;
  await mkdir(taskDirectory, { recursive: true });
  // An earlier artifact, or the migrated disk of an earlier allocation, may have put a symlink there.
  assertResolvesInside(root, artifact.GetterMode === "file" ? path.dirname(target) : target);
  // Download to the same file system and then rename, so that the task never sees a partial file.
  const parent = isWithin(secrets, target) && (await exists(secrets)) ? secrets : taskDirectory;
  const workDirectory = await mkdtemp(path.join(parent, ".artifact-"));
  try {
    const source = readSource(artifact);
    const fetched = await selectPart(source, await fetchSource(source, artifact, settings, workDirectory));
    // Only the downloaded files change their owner, not those already in the destination.
    if (artifact.Chown && owner) await chownTree(owner, fetched.path);
    await install(fetched, root, target, artifact.GetterMode);
  } catch (error) {
    const { code } = error as { code?: string };
    if (code === "escapesDirectory") throw error;
    const shown = withoutSecrets(artifact.GetterSource);
    throw Object.assign(errors.artifactFailed({ source: shown, reason: errorMessage(error) }, error), {
      recoverable: true,
    });
  } finally {
    await rm(workDirectory, { recursive: true, force: true });
  }
}

async function fetchSource(
  source: Source,
  artifact: Artifact,
  settings: ArtifactSettings,
  workDirectory: string,
): Promise<Fetched> {
  const { getter, name, address } = source;
  const { destinationRule } = settings;
  const file = path.join(workDirectory, "fetched");
  const directory = { path: file, isDirectory: true, name, isWholeDownload: true };
  if (getter === "git" || getter === "hg") {
    const isLocal = !/^(https?|ssh|git):\/\//i.test(address);
    if (isLocal) await assertAllowed(address, settings);
    const clone = { directory: file, workDirectory, timeoutMs: settings.timeoutsMs[getter], isLocal, destinationRule };
    await (getter === "git" ? cloneGit : cloneMercurial)(source, clone);
    return directory;
  }
  const options: Download = {
    headers: artifact.GetterHeaders ?? {},
    insecure: artifact.GetterInsecure,
    bytesMax: settings.httpBytesMax,
    timeoutMs: settings.timeoutsMs[getter],
    destinationRule,
    signal: settings.signal,
  };
  if (getter === "file") {
    const local = await assertAllowed(address, settings);
    await cp(local, file, { recursive: true, verbatimSymlinks: true });
    if ((await lstat(file)).isDirectory()) return directory;
  } else if (getter === "s3" || getter === "gcs") {
    const fetchFrom = getter === "s3" ? fetchFromS3 : fetchFromGcs;
    if ((await fetchFrom(source, file, settings, options)) === "directory") return directory;
  } else await download(new URL(address), file, options);
  if (source.checksum) await verify(file, await expectedSum(source, options));
  return await unpacked(source, file, artifact.GetterMode, settings);
}

/** The checksum option itself or, for `file:URL`, the artifact's entry in that checksum file. */
async function expectedSum({ checksum = "", address }: Source, options: Download): Promise<string> {
  if (!checksum.startsWith("file:")) return checksum;
  const url = new URL(checksum.slice("file:".length));
  if (!/^https?:$/.test(url.protocol))
    throw new Error("the URL of a checksum file must begin with http:// or https://");
  return findChecksum(
    await downloadText(url, { ...options, bytesMax: SUMS_BYTES_MAX }),
    decodeURIComponent(new URL(address).pathname),
  );
}

async function unpacked(source: Source, file: string, mode: string, settings: ArtifactSettings): Promise<Fetched> {
  const { name, archive } = source;
  const kind = archiveKind(name, archive);
  if (!kind) return { path: file, isDirectory: false, name, isWholeDownload: true };
  const target = `${file}.unpacked`;
  const limits = { bytesMax: settings.unpackedBytesMax, filesMax: settings.unpackedFilesMax, signal: settings.signal };
  if (kind.content === "file" && kind.compression) {
    await decompress(file, kind.compression, target, limits);
    return { path: target, isDirectory: false, name: name.replace(/\.(gz|bz2|xz|zst)$/, ""), isWholeDownload: true };
  }
  await mkdir(target);
  await unpack(file, kind, target, limits);
  const all = { path: target, isDirectory: true, name, isWholeDownload: false };
  if (mode !== "file" || source.subdirectory !== "") return all;
  const [only, ...others] = await readdir(target);
  if (only === undefined || others.length > 0 || !(await lstat(path.join(target, only))).isFile())
    throw new Error('the archive has more than one file, and mode = "file" takes one: archive = false keeps it packed');
  return { ...all, path: path.join(target, only), isDirectory: false };
}

/** Selects the path after `//`. It may contain `*`, but must match exactly one entry. */
async function selectPart({ subdirectory }: Source, whole: Fetched): Promise<Fetched> {
  if (subdirectory === "") return whole;
  if (!whole.isDirectory) throw new Error(`subdirectory ${subdirectory} not found: the artifact is a single file`);
  let found = [whole.path];
  for (const part of subdirectory.split("/")) {
    const pattern = new Glob(part);
    const below = await Promise.all(
      found.map(async (directory) =>
        (await readdir(directory).catch(() => []))
          .filter((name) => pattern.matches(name))
          .map((name) => path.join(directory, name)),
      ),
    );
    found = below.flat();
  }
  const [only, ...others] = found;
  if (only === undefined) throw new Error(`subdirectory ${subdirectory} not found in the artifact`);
  if (others.length > 0) throw new Error(`subdirectory ${subdirectory} matches more than one path in the artifact`);
  await assertRealPathInside(whole.path, only);
  return {
    path: only,
    isDirectory: (await lstat(only)).isDirectory(),
    name: path.basename(only),
    isWholeDownload: false,
  };
}

/** Running tasks can swap symlinks into the shared directory, so the target is reached through descriptors. */
async function install(
  { path: from, isDirectory, name, isWholeDownload }: Fetched,
  root: string,
  target: string,
  mode: string,
): Promise<void> {
  if (isDirectory && mode === "file") throw new Error('it is a directory, and mode = "file" takes a file');
  const directory = await makeDirectoryInside(root, mode === "file" ? path.dirname(target) : target);
  try {
    if (isDirectory) return await moveInto(from, directory);
    if (isWholeDownload && (await lstat(from)).isFile()) await chmod(from, 0o755);
    await rename(from, path.join(descriptorPath(directory), path.basename(mode === "file" ? target : name)));
  } finally {
    await directory.close();
  }
}

/** Merges a directory into the target. Existing files that are not in the artifact are kept. */
async function moveInto(from: string, target: FileHandle): Promise<void> {
  for (const entry of await readdir(from, { withFileTypes: true })) {
    const [source, destination] = [path.join(from, entry.name), path.join(descriptorPath(target), entry.name)];
    const known = await lstat(destination).catch(() => undefined);
    if (known?.isDirectory()) {
      const merges = entry.isDirectory() && entry.name !== ".git";
      const inner = await openDirectory(destination);
      await (merges ? moveInto(source, inner) : emptyDirectory(inner)).finally(() => inner.close());
      if (merges) continue;
    }
    if (known) await (known.isDirectory() ? rmdir : unlink)(destination);
    await rename(source, destination);
  }
}

/** Jobs may copy local files only from the allowed directories. Others include the agent's and other tasks' files. */
async function assertAllowed(address: string, { allowedDirectories }: ArtifactSettings): Promise<string> {
  const file = await realpath(address.startsWith("file:") ? fileURLToPath(address) : address).catch(() => undefined);
  for (const directory of allowedDirectories) {
    const allowed = await realpath(directory).catch(() => undefined);
    if (file !== undefined && allowed !== undefined && (file === allowed || file.startsWith(`${allowed}/`)))
      return file;
  }
  throw new Error(
    "files of the node are copied only from the directories that its setting client.artifact.allowed_directories lists",
  );
}

/** Removes credentials and the query from a source, for logs and events. */
function withoutSecrets(source: string): string {
  return source.replace(/\/\/[^/@]*@/, "//").replace(/\?.*$/, "");
}
