import { execFileSync } from "node:child_process";
import { once } from "node:events";
import {
  chmod,
  link,
  lstat,
  mkdir,
  mkdtemp,
  readdir,
  readFile,
  readlink,
  rm,
  symlink,
  writeFile,
} from "node:fs/promises";
import * as http from "node:http";
import * as net from "node:net";
import { tmpdir } from "node:os";
import * as path from "node:path";
import { Readable } from "node:stream";
import { pipeline } from "node:stream";

import { afterEach, beforeEach, describe, expect, test } from "@jest/globals";
import { createJsonTransport } from "@steppe/api";
import { chownTree, joinBytes } from "@steppe/linux";
import { seededRandom, systemClock } from "@steppe/shared";
import * as fc from "fast-check";
import * as tar from "tar";

import { AllocationDirectory } from "../src/directory/allocation-directory.js";
import { migrateDisk } from "../src/hooks/previous-allocation/disk-migration.js";
import { packDisk, unpackDisk } from "../src/directory/disk-transfer.js";
import { ServerPool } from "../src/servers/server-pool.js";
import { quietLogger } from "./fixtures.js";

let root: string;
let from: AllocationDirectory;
let to: AllocationDirectory;
const forever = new AbortController().signal;

const directoryOf = (node: string): AllocationDirectory =>
  new AllocationDirectory({
    allocationsDirectory: path.join(root, node),
    driversDirectory: path.join(root, "drivers"),
    allocationId: "a1",
  });

beforeEach(async () => {
  root = await mkdtemp(path.join(tmpdir(), "steppe-disk-"));
  from = directoryOf("from");
  to = directoryOf("to");
  await mkdir(path.join(from.shared, "data/deep"), { recursive: true });
  await mkdir(path.join(from.shared, "logs"), { recursive: true });
  await mkdir(from.task("t").local, { recursive: true });
  await mkdir(from.task("t").secrets, { recursive: true });
  await writeFile(path.join(from.shared, "data/deep/file"), "x".repeat(300_000), { mode: 0o640 });
  await writeFile(path.join(from.shared, "logs/t.stdout.0"), "log");
  await writeFile(path.join(from.task("t").local, "state"), "seven");
  await writeFile(path.join(from.task("t").secrets, "token"), "secret");
  await symlink("/nowhere/at/all", path.join(from.task("t").local, "link"));
});

afterEach(() => rm(root, { recursive: true, force: true }));

const pack = (): Readable => Readable.from(packDisk(from, ["t"], { changing: false }), { objectMode: false });

async function expectMoved(): Promise<void> {
  expect(await readFile(path.join(to.shared, "data/deep/file"), "utf8")).toBe("x".repeat(300_000));
  expect((await lstat(path.join(to.shared, "data/deep/file"))).mode & 0o777).toBe(0o640);
  expect(await readFile(path.join(to.task("t").local, "state"), "utf8")).toBe("seven");
  expect(await readlink(path.join(to.task("t").local, "link"))).toBe("/nowhere/at/all");
  expect((await readdir(to.root)).sort()).toEqual(["alloc", "t"]);
}

describe("a disk as a stream", () => {
  test("takes data and local directories along, links as they are, and neither logs nor secrets", async () => {
    await unpackDisk(pack(), to, ["t"], forever);
    await expectMoved();
    expect(await readdir(to.shared)).toEqual(["data"]);
    expect(await readdir(path.join(to.root, "t"))).toEqual(["local"]);
  });

  test("leaves out sockets and named pipes, wherever they are among the files", async () => {
    const data = path.join(from.shared, "data");
    const socket = net.createServer();
    await once(socket.listen(path.join(root, "s")), "listening");
    const names = Array.from({ length: 30 }, (_, i) => `${i}`);
    for (const name of names) {
      await writeFile(path.join(data, name), name);
      await link(path.join(data, name), path.join(data, `deep/${name}`));
      await link(path.join(root, "s"), path.join(data, `${name}.sock`));
    }
    socket.close();
    execFileSync("mkfifo", [path.join(data, "pipe"), path.join(from.task("t").local, "pipe")]);
    await unpackDisk(pack(), to, ["t"], forever);
    await expectMoved();
    expect((await readdir(path.join(to.shared, "data"))).sort()).toEqual([...names, "deep"].sort());
    for (const name of names) expect(await readFile(path.join(to.shared, "data/deep", name), "utf8")).toBe(name);
  });

  test("keeps hard links, however many there are to one file", async () => {
    const random = seededRandom(3);
    const names = new Map<string, string>();
    for (let file = 0; file < 40; file++) {
      const original = `data/${file}`;
      await writeFile(path.join(from.shared, original), "x".repeat(random.next() * 50_000));
      for (let copy = 0; copy < file % 8; copy++)
        names.set(`data/${copy % 2 ? "deep/" : ""}${random.uuid()}`, original);
    }
    for (const [name, original] of names) await link(path.join(from.shared, original), path.join(from.shared, name));
    await unpackDisk(pack(), to, ["t"], forever);
    const inode = async (name: string) => (await lstat(path.join(to.shared, name))).ino;
    for (const [name, original] of names) expect(await inode(name)).toBe(await inode(original));
  });

  test("keeps any bytes in the names of files and directories, and in the targets of symlinks", async () => {
    const pieces = ["a", "..", "\\", "\n", " ", "=", "\xff", "\xc3\xa4", "\xc3", "x".repeat(60)];
    const names = fc
      .array(fc.constantFrom(...pieces), { minLength: 1, maxLength: 4 })
      .map((parts) => Buffer.from(parts.join(""), "latin1"))
      .filter((name) => `${name}` !== "..");
    const [source, arrived] = [from, to].map(({ shared }) => path.join(shared, "data/odd"));
    const property = fc.property(
      fc.uniqueArray(names, { minLength: 4, maxLength: 4, selector: (name) => name.toString("hex") }),
      async (all) => {
        const [directory, file, hardLink, softLink] = all;
        const inside = (top: string, name: Buffer) => joinBytes(joinBytes(top, directory), name);
        await rm(source, { recursive: true, force: true });
        await mkdir(source);
        await mkdir(joinBytes(source, directory));
        await writeFile(inside(source, file), file);
        await link(inside(source, file), inside(source, hardLink));
        await symlink(file, inside(source, softLink));
        await unpackDisk(pack(), to, ["t"], forever);
        await chownTree({ uid: process.getuid(), gid: process.getgid() }, arrived);
        for (const name of [file, hardLink, softLink]) expect(await readFile(inside(arrived, name))).toEqual(file);
        expect(await readlink(inside(arrived, softLink), "buffer")).toEqual(file);
        expect(await readdir(joinBytes(arrived, directory))).toHaveLength(3);
        await expectMoved();
      },
    );
    await fc.assert(property, { numRuns: 30 });
  });

  test.each([0o664, 0o666, 0o2775, 0o4755])("keeps the mode %d of a file", async (mode) => {
    await chmod(path.join(from.shared, "data/deep/file"), mode);
    await unpackDisk(pack(), to, ["t"], forever);
    expect((await lstat(path.join(to.shared, "data/deep/file"))).mode & 0o7777).toBe(mode);
  });

  test.each([0o1777, 0o2775, 0o700])("keeps the mode %d of a directory", async (mode) => {
    await chmod(path.join(from.shared, "data/deep"), mode);
    await unpackDisk(pack(), to, ["t"], forever);
    expect((await lstat(path.join(to.shared, "data/deep"))).mode & 0o7777).toBe(mode);
  });

  test("one that breaks off leaves nothing", async () => {
    async function* broken(): AsyncGenerator<Buffer> {
      for await (const chunk of pack()) {
        yield (chunk as Buffer).subarray(0, 100_000);
        throw new Error("the line is dead");
      }
    }
    const arriving = unpackDisk(Readable.from(broken(), { objectMode: false }), to, ["t"], forever);
    await expect(arriving).rejects.toThrow("the line is dead");
    expect(await readdir(to.root)).toEqual([]);
  });

  test("nothing is written through a link, or outside of what a disk is", async () => {
    const evil = path.join(root, "evil");
    const target = path.join(root, "target");
    await mkdir(path.join(evil, "alloc/data"), { recursive: true });
    await mkdir(target);
    await mkdir(path.join(evil, "t/secrets"), { recursive: true });
    await writeFile(path.join(evil, "t/secrets/token"), "mine");
    await symlink(target, path.join(evil, "alloc/data/way"));
    const first = Buffer.concat([...tar.createSync({ cwd: evil, noPax: true }, ["alloc/data/way", "t/secrets"])]);
    await rm(path.join(evil, "alloc/data/way"));
    await mkdir(path.join(evil, "alloc/data/way"));
    await writeFile(path.join(evil, "alloc/data/way/file"), "mine");
    const second = Buffer.concat([...tar.createSync({ cwd: evil }, ["alloc/data/way/file"])]);
    // Without the two empty blocks at its end, an archive goes on with the next.
    const both = Buffer.concat([first.subarray(0, -1024), second]);
    await unpackDisk(Readable.from([both]), to, ["t"], forever).catch(() => undefined);
    expect(await readdir(target)).toEqual([]);
    expect(await readdir(path.join(to.root, "t")).catch(() => [])).not.toContain("secrets");
  });
});

describe("a disk on another node", () => {
  let server: http.Server;
  let answers: ((response: http.ServerResponse) => void)[];
  let asked: string[];
  let pool: ServerPool;

  beforeEach(async () => {
    asked = [];
    server = http.createServer((request, response) => {
      asked.push(`${request.url} ${String(request.headers["x-steppe-node-secret"])}`);
      const answer = answers.shift() ?? ((late) => late.writeHead(500).end("too often"));
      answer(response);
    });
    await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
    const address = `127.0.0.1:${(server.address() as net.AddressInfo).port}`;
    const transport = createJsonTransport();
    pool = new ServerPool({ transport, configured: () => [address], secretId: "s3", logger: quietLogger });
  });

  afterEach(() => {
    server.closeAllConnections();
    server.close();
  });

  const migrate = (signal = forever) =>
    migrateDisk({
      ...{ previous: "p1", nodeId: "n1", directory: to, tasks: ["t"], pool, signal },
      ...{ clock: systemClock, random: seededRandom(1), logger: quietLogger },
    });
  const send = (response: http.ServerResponse) => void pipeline(pack(), response, () => undefined);

  test("is waited for, and asked for again where a transfer breaks", async () => {
    answers = [
      (response) => response.writeHead(409).end("The allocation has not ended"),
      (response) => response.writeHead(502).end("a server that stops"),
      (response) => {
        response.writeHead(200);
        response.write(Buffer.alloc(4096, 1), () => response.destroy());
      },
      send,
    ];
    expect(await migrate()).toEqual({});
    await expectMoved();
    expect(asked).toEqual(Array.from({ length: 4 }, () => "/v1/node/n1/previous/p1/snapshot s3"));
  });

  test("that is gone is not waited for", async () => {
    answers = [(response) => response.writeHead(404).end("Node b, which has the disk, is down")];
    expect((await migrate()).failed).toContain("Node b, which has the disk, is down");
    expect(asked).toHaveLength(1);
  });

  test("is given up when the allocation is to end", async () => {
    const aborter = new AbortController();
    answers = [() => aborter.abort()];
    expect((await migrate(aborter.signal)).failed).toBe("the allocation is stopping");
  });
});
