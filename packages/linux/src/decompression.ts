import { spawn } from "node:child_process";
import { once } from "node:events";
import { Readable, type Transform } from "node:stream";
import { text } from "node:stream/consumers";
import { pipeline } from "node:stream/promises";
import { constants, createGunzip, createZstdDecompress } from "node:zlib";

import { findPrograms } from "./programs.js";

export type Compression = "gz" | "bz2" | "xz" | "zst";

/** More than the highest compression level needs. */
const XZ_MEMORY_MAX = "512MiB";

/** What `zstd --long=31` writes. Only the part of the window that has been filled takes memory. */
const ZSTD_WINDOW_LOG_MAX = 31;

/** In hexadecimal. A zstd stream can also begin with a skippable frame, as that of `pzstd` does. */
const MAGIC_NUMBERS = [
  ["gz", /^1f8b08/],
  ["bz2", /^425a68/],
  ["xz", /^fd377a585a00/],
  ["zst", /^(28b52ffd|5.2a4d18)/],
] as const;
/** What `compressionOf` needs to see. */
export const MAGIC_BYTES_MAX = 6;

/** The compression of a file that starts with these bytes. */
export const compressionOf = (start: Buffer): Compression | undefined =>
  MAGIC_NUMBERS.find(([, magic]) => magic.test(start.toString("hex", 0, MAGIC_BYTES_MAX)))?.[0];

export const DECOMPRESSORS: Readonly<Record<Compression, (packed: Readable) => Promise<Readable> | Readable>> = {
  gz: (packed) => chained(packed, createGunzip()),
  bz2: async (packed) => {
    const { default: unbzip2 } = await import("unbzip2-stream");
    return chained(packed, unbzip2());
  },
  xz: async (packed) => {
    const programs = await findPrograms(["xz"]);
    return Readable.from(typeof programs === "string" ? readXz(packed) : runXz(programs.xz, packed));
  },
  zst: (packed) =>
    chained(packed, createZstdDecompress({ params: { [constants.ZSTD_d_windowLogMax]: ZSTD_WINDOW_LOG_MAX } })),
};

/** Decompresses with the `xz` program, which supports every integrity check and filter. */
async function* runXz(program: string, packed: Readable): AsyncGenerator<Buffer> {
  const environment = { XZ_OPT: `--memlimit-decompress=${XZ_MEMORY_MAX}` };
  const child = spawn(program, ["-dc"], { env: environment, stdio: ["pipe", "pipe", "pipe"] });
  const result = Promise.all([once(child, "close") as Promise<[number | null]>, text(child.stderr)]);
  // Errors of both promises are reported through the program's exit code.
  const fed = pipeline(packed, child.stdin).catch(() => undefined);
  result.catch(() => undefined);
  try {
    yield* child.stdout as AsyncIterable<Buffer>;
    const [[code], reason] = await result;
    if (code !== 0) throw new Error(reason.trim() || `xz exited with code ${code}`);
  } finally {
    child.kill("SIGKILL");
    await fed;
  }
}

/** The fallback for machines without `xz`. It supports only the common checks and filters. */
export async function* readXz(packed: Readable): AsyncGenerator<Uint8Array> {
  const { XzReadableStream } = (await import("xz-decompress")).default;
  try {
    yield* Readable.fromWeb(new XzReadableStream(Readable.toWeb(packed) as never)) as AsyncIterable<Uint8Array>;
  } catch (error) {
    const reason = "the archive is damaged, or needs the xz program: install the package xz-utils on this node";
    throw new Error(reason, { cause: error });
  }
}

/** Pipes the input into the decompressor, and passes read errors on. */
function chained(packed: Readable, plain: Transform): Readable {
  packed.on("error", (error) => plain.destroy(error));
  return packed.pipe(plain);
}
