// An engine gives loaded images the names that their archive lists, and takes those names from the images that had
// them. No engine has an option against that, and restoring the names afterwards would leave a time in which another
// task starts the wrong image. So the engine gets a copy of the archive that has no names.
import * as path from "node:path";
import { json } from "node:stream/consumers";

import type { EntryData, HeaderData, ParseEvent, Parser } from "tar";

import { type Content, contentOf } from "./content-digests.js";

/** An image as its archive lists it. */
export interface ListedImage {
  readonly names: readonly string[];
  /** The digest or the file name of its manifest or configuration. It usually contains the image's ID. */
  readonly source: string;
}

interface DockerManifest {
  readonly Config?: string;
  readonly Layers?: unknown;
  readonly RepoTags?: readonly string[] | null;
}

interface OciDescriptor {
  readonly mediaType?: unknown;
  readonly digest?: string;
  readonly size?: unknown;
  readonly platform?: unknown;
  readonly annotations?: Readonly<Record<string, string>>;
}

const BLOCK_BYTES = 512;
const LIST_BYTES_MAX = 1024 * 1024;
const FILES_MAX = 100_000;
const FILE_TYPES = ["File", "OldFile", "ContiguousFile"];
const LINK_TYPES = ["Link", "SymbolicLink"];

/**
 * The files that list an archive's images, and how each is written without names. Only known keys are copied, because
 * engines also accept other spellings of a key.
 */
const LISTS = new Map<string, (list: unknown, listed: ListedImage[]) => unknown>([
  [
    "manifest.json",
    (list, listed) =>
      ((list ?? []) as DockerManifest[]).map(({ Config = "", Layers, RepoTags }) => {
        listed.push({ names: RepoTags ?? [], source: Config });
        return { Config, Layers };
      }),
  ],
  [
    "index.json",
    (list, listed) => ({
      schemaVersion: 2,
      manifests: (list as { manifests?: OciDescriptor[] | null }).manifests?.map((descriptor) => {
        const { mediaType, digest = "", size, platform, annotations } = descriptor;
        const name = annotations?.["io.containerd.image.name"] ?? annotations?.["org.opencontainers.image.ref.name"];
        listed.push({ names: name ? [name] : [], source: digest });
        return { mediaType, digest, size, platform };
      }),
    }),
  ],
]);

/** This applies in every directory, because a symbolic link can lead from there to the archive's root. */
const mayHoldNames = (file: string): boolean => [...LISTS.keys(), "repositories"].includes(path.basename(file));

/**
 * Copies an uncompressed Docker or OCI archive without the names of its images, which it adds to `listed`. Every header
 * is written anew, so the engine cannot read a damaged one differently.
 */
export async function* withoutNames(archive: AsyncIterable<Buffer>, listed: ListedImage[]): AsyncGenerator<Buffer> {
  const items = parse(archive);
  const unread = new Map(LISTS);
  for await (const entry of items) {
    // This is the content of an entry that is left out.
    if (Buffer.isBuffer(entry)) continue;
    const { type, size, linkpath = "" } = entry;
    const file = path.resolve("/", entry.path).slice(1);
    const rewrite = FILE_TYPES.includes(type) && unread.get(file);
    if (rewrite) {
      if (size > LIST_BYTES_MAX) throw new Error(`${file} is larger than ${LIST_BYTES_MAX} bytes`);
      unread.delete(file);
      const content = Buffer.from(JSON.stringify(rewrite(await json(read(items, size)), listed)));
      yield* encode(file, { type: "File", size: content.length }, [content]);
    } else if (mayHoldNames(file) || !/^[ -~]+$/.test(file)) continue;
    else if (FILE_TYPES.includes(type)) yield* encode(file, { type: "File", size }, read(items, size));
    else if (LINK_TYPES.includes(type)) yield* encode(file, { type, linkpath, size: 0 }, []);
  }
  if (listed.length === 0) throw new Error("the archive lists no image: create it with docker save or podman save");
  yield Buffer.alloc(2 * BLOCK_BYTES);
}

export interface ArchivedFile extends Content {
  /** Its size in the archive, where it may be compressed. */
  readonly storedBytes: number;
}

/** What the files of an uncompressed archive contain. */
export async function filesIn(archive: AsyncIterable<Buffer>): Promise<ArchivedFile[]> {
  const items = parse(archive);
  const files: ArchivedFile[] = [];
  for await (const entry of items) {
    if (Buffer.isBuffer(entry) || !FILE_TYPES.includes(entry.type)) continue;
    if (files.length === FILES_MAX) throw new Error(`the archive has more than ${FILES_MAX} files`);
    files.push({ ...(await contentOf(read(items, entry.size))), storedBytes: entry.size });
  }
  return files;
}

async function* read(items: AsyncGenerator<EntryData | Buffer>, sizeBytes: number): AsyncGenerator<Buffer> {
  for (let left = sizeBytes; left > 0;) {
    const chunk: unknown = (await items.next()).value;
    if (!Buffer.isBuffer(chunk) || chunk.length > left) throw new Error("the archive is truncated or damaged");
    left -= chunk.length;
    yield chunk;
  }
}

async function* encode(
  file: string,
  fields: HeaderData & { size: number },
  content: AsyncIterable<Buffer> | Iterable<Buffer>,
): AsyncGenerator<Buffer> {
  const { Header, Pax } = await import("tar");
  // Without the prefix, the first name could make the copy look like a compressed file.
  const named = { ...fields, path: `./${file}` };
  const header = Buffer.alloc(BLOCK_BYTES);
  const needsPax = new Header({ ...named, mode: 0o644, uid: 0, gid: 0, mtime: new Date(0) }).encode(header);
  if (needsPax) yield Buffer.from(new Pax(named).encode());
  yield header;
  yield* content;
  yield Buffer.alloc((BLOCK_BYTES - (fields.size % BLOCK_BYTES)) % BLOCK_BYTES);
}

/** Yields each entry and then the chunks of its content. At most one chunk of the archive is held in memory. */
async function* parse(archive: AsyncIterable<Buffer>): AsyncGenerator<EntryData | Buffer> {
  const { Parser } = await import("tar");
  const parser = new Parser({ strict: true });
  for await (const chunk of archive) {
    parser.push(chunk);
    for (let event = nextEvent(parser); event; event = nextEvent(parser)) {
      if (event.type === "end") return;
      if (event.type === "entry" && !event.entry.ignore) yield event.entry;
      else if (event.type === "body") yield event.data as Buffer;
    }
  }
}

function nextEvent(parser: Parser): ParseEvent | undefined {
  try {
    return parser.next();
  } catch (error) {
    throw new Error("the file is not a tar archive, or it is damaged", { cause: error });
  }
}
