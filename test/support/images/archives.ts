// Images as `docker save` writes them, for tests without an engine. Their layers are any bytes.
import { execFileSync } from "node:child_process";
import { createHash } from "node:crypto";
import {
  closeSync,
  ftruncateSync,
  mkdirSync,
  mkdtempSync,
  openSync,
  readdirSync,
  symlinkSync,
  writeFileSync,
  writeSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { gzipSync } from "node:zlib";

export const digestOf = (bytes: Buffer): string => `sha256:${createHash("sha256").update(bytes).digest("hex")}`;

/** Bytes that do not compress, and are the same for the same name. */
export const layerOf = (name: string, bytes = 1000): Buffer =>
  createHash("shake256", { outputLength: bytes }).update(name).digest();

/** GNU tar's options for each of its formats of sparse files. */
export const SPARSE_FORMATS = ["--format=gnu", ...["0.0", "0.1", "1.0"].map((v) => `-H posix --sparse-version=${v}`)];

/** A real tar, with two sparse files of `bytes` and an ordinary one before them. Each has `parts` blocks of data. */
export function sparseLayerOf(bytes: number, format = "--format=gnu", parts = 0): Buffer {
  const directory = mkdtempSync(join(tmpdir(), "layer-"));
  const names = ["plain", "long".repeat(40), "last"];
  writeFileSync(join(directory, "plain"), layerOf("plain"));
  for (const name of names.slice(1)) {
    const file = openSync(join(directory, name), "w");
    for (let part = 0; part < parts; part++) writeSync(file, "data", part * 65_536);
    ftruncateSync(file, bytes);
    closeSync(file);
  }
  return execFileSync("tar", ["-C", directory, "--sparse", ...format.split(" "), "-cf", "-", ...names]);
}

export function imageOf(...layers: Buffer[]) {
  const architecture = process.arch === "x64" ? "amd64" : process.arch;
  const config = Buffer.from(JSON.stringify({ architecture, rootfs: { diff_ids: layers.map(digestOf) } }));
  const digest = digestOf(config);
  return {
    config,
    layers,
    digest,
    reference: `steppe.invalid/app@${digest}`,
    files: new Map([config, ...layers].map((bytes) => [digestOf(bytes), bytes])),
    blobs: [config, ...layers].map((bytes) => ({ Digest: digestOf(bytes), Bytes: bytes.length })),
    /** The body of `PUT /v1/images/push`. */
    push: { Name: "app", Config: config.toString("base64"), LayerBytes: layers.map(({ length }) => length) },
  };
}
export type TestImage = ReturnType<typeof imageOf>;

/** Returns the archive's path. */
export function archiveOf({ config, layers }: TestImage, layout: "classic" | "oci" | "containerd" = "classic"): string {
  const directory = mkdtempSync(join(tmpdir(), "image-"));
  const write = (classicName: string, bytes: Buffer, link?: string): string => {
    const name = layout === "classic" ? classicName : `blobs/${digestOf(bytes).replace(":", "/")}`;
    mkdirSync(dirname(join(directory, name)), { recursive: true });
    if (link && layout === "classic") symlinkSync(link, join(directory, name));
    else writeFileSync(join(directory, name), bytes);
    return name;
  };
  const Layers = layers.map((layer, at) => {
    const first = layers.findIndex((other) => other.equals(layer));
    return write(
      `${at}/layer.tar`,
      layout === "containerd" ? gzipSync(layer) : layer,
      first < at ? `../${first}/layer.tar` : undefined,
    );
  });
  writeFileSync(join(directory, "manifest.json"), JSON.stringify([{ Config: write("config.json", config), Layers }]));
  execFileSync("tar", ["-C", directory, "-cf", `${directory}.tar`, ...readdirSync(directory)]);
  return `${directory}.tar`;
}
