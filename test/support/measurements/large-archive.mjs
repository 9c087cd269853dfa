// `build FILE ALLOCATIONS` writes the archive of a large cluster without holding its state: it schedules a few jobs,
// and copies their rows with other IDs. `sum FILE` prints the count and a checksum of rows that a restore must keep.
import { createHash } from "node:crypto";
import { createReadStream, createWriteStream } from "node:fs";
import { dirname } from "node:path";
import { createInterface } from "node:readline";
import { Readable } from "node:stream";
import { text } from "node:stream/consumers";
import { pipeline } from "node:stream/promises";
import { crc32, createGunzip } from "node:zlib";

import { seededRandom } from "@steppe/shared";

import { createArchive } from "../../../packages/backup/dist/archive.js";
import { readTar } from "../../../packages/backup/dist/tar.js";
import { runJobs } from "../../../packages/scheduler/bench/allocation-heap.mjs";
import { makeState } from "../../../packages/scheduler/bench/place.mjs";

const NODES_PER_COPY = 5;
const ALLOCATIONS_PER_COPY = 500;
/** The IDs and names that differ between copies. */
const UNIQUE = /([0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}|service-\d+|node-\d+)/;
const COMPARED_TABLES = ["allocations", "jobs", "nodes"];

function renamed(name, copy) {
  if (name.length < 36) return `${name}-${copy}`;
  const hex = createHash("md5").update(`${name}${copy}`).digest("hex");
  return hex.replace(/(.{8})(.{4})(.{4})(.{4})/, "$1-$2-$3-$4-");
}

async function* copiedState(store, copies) {
  const [header, ...lines] = (await text(store.snapshotChunks())).trimEnd().split("\n").slice(0, -1);
  yield Buffer.from(`${header}\n`);
  let count = 0;
  for (const section of `\n${lines.join("\n")}`.split("\n#").slice(1)) {
    const [table, ...rows] = section.split("\n");
    yield Buffer.from(`#${table}\n`);
    // The deployments of a cluster at rest have ended.
    const pieces = `${rows.join("\n")}\n`.replaceAll('"Status":"running"', '"Status":"successful"').split(UNIQUE);
    for (let copy = 0; copy < (pieces.length > 1 ? copies : 1); copy++) {
      count += rows.length;
      yield Buffer.from(pieces.map((piece, at) => (at % 2 === 0 ? piece : renamed(piece, copy))).join(""));
    }
  }
  yield Buffer.from(`#end ${count}\n`);
}

async function build(file, allocations) {
  const state = makeState(NODES_PER_COPY, seededRandom(2));
  runJobs(state, "service", ALLOCATIONS_PER_COPY);
  const { stream } = await createArchive({
    directory: dirname(file),
    id: "built",
    envelope: "steppe",
    nowMs: 0,
    chunks: copiedState(state.store, Number(allocations) / ALLOCATIONS_PER_COPY),
    metadata: { Version: 1, ID: "built", Index: state.store.index, Term: 1, Configuration: { Servers: [] } },
  });
  await pipeline(stream, createWriteStream(file));
}

async function sum(file) {
  const tables = new Map(COMPARED_TABLES.map((name) => [`#${name}`, { name, count: 0, checksum: 0 }]));
  for await (const { content } of readTar(createReadStream(file).pipe(createGunzip({ chunkSize: 256 * 1024 })))) {
    let table;
    for await (const line of createInterface({ input: Readable.from(content) })) {
      if (line.startsWith("#")) table = tables.get(line);
      else if (table !== undefined) {
        table.count++;
        // A restore raises these indexes.
        table.checksum = (table.checksum + crc32(line.replaceAll(/"(Alloc)?ModifyIndex":\d+/g, ""))) >>> 0;
      }
    }
  }
  for (const { name, count, checksum } of tables.values()) console.log(name, count, checksum);
}

const [verb, ...args] = process.argv.slice(2);
await { build, sum }[verb](...args);
