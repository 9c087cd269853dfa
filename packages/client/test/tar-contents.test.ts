import { lstat, mkdir, readdir, readFile, readlink, writeFile } from "node:fs/promises";
import * as path from "node:path";
import { gzipSync } from "node:zlib";

import { afterEach, expect, test } from "@jest/globals";
import { createSync, WriteEntry } from "tar";

import { unpack } from "../src/hooks/artifacts/archives.js";
import { removeTemporaryDirectories, temporaryDirectory } from "./fixtures.js";

afterEach(removeTemporaryDirectories);

const file = (name: string, text = name, mode = 0o644) => new WriteEntry({ path: name, mode }, text);
const link = (name: string, linkpath: string) => new WriteEntry({ path: name, type: "SymbolicLink", linkpath });

const hardLink = (name: string, linkpath: string) => new WriteEntry({ path: name, type: "Link", linkpath });

async function unpacked(entries: WriteEntry[], change = (bytes: Buffer) => bytes, parent?: string) {
  const directory = parent ?? (await temporaryDirectory());
  const [archive, target] = [path.join(directory, "packed.tar"), path.join(directory, "target")];
  await writeFile(archive, change(Buffer.concat([...createSync({ preservePaths: true }, entries)])));
  await mkdir(target);
  await unpack(archive, { content: "tar", compression: undefined }, target, { bytesMax: 2 ** 20, filesMax: 0 });
  return target;
}

test("a symlink may lead to another one, and through a directory and back", async () => {
  const target = await unpacked([
    new WriteEntry({ path: "./", type: "Directory", mode: 0o755 }),
    file("lib/lib.so.1.2"),
    link("lib/lib.so.1", "lib.so.1.2"),
    link("./lib/lib.so", "lib.so.1"),
    link("bin/current", "../lib/../lib/lib.so"),
    link("dangling", "missing/../none"),
  ]);
  expect(await readFile(path.join(target, "bin/current"), "utf8")).toBe("lib/lib.so.1.2");
  expect(await readlink(path.join(target, "lib/lib.so"))).toBe("lib.so.1");
  expect(await readlink(path.join(target, "dangling"))).toBe("missing/../none");
});

test("a hard link may lead to a symlink, to itself, and to a name with a colon", async () => {
  const links = [link("soft", "c:file"), hardLink("second", "./soft"), hardLink("hard", "c:file")];
  const target = await unpacked([file("c:file"), hardLink("./c:file", "c:file"), ...links]);
  expect(await readlink(path.join(target, "second"))).toBe("c:file");
  for (const name of ["second", "hard"]) expect(await readFile(path.join(target, name), "utf8")).toBe("c:file");
});

test("an archive that is cut anywhere before its end marker fails, also inside a whole gzip file", async () => {
  const upTo = (length: number, compress = (bytes: Buffer) => bytes) =>
    unpacked([file("a"), file("b")], (bytes) => compress(bytes.subarray(0, length)));
  expect(await readdir(await upTo(2560))).toEqual(["a", "b"]);
  for (const length of [512, 1024, 1100, 1536, 1537, 2048, 2559])
    await expect(upTo(length)).rejects.toThrow("truncated");
  await expect(upTo(1024, gzipSync)).rejects.toThrow("truncated");
});

const special = (name: string, type: "FIFO" | "CharacterDevice" | "Directory") => new WriteEntry({ path: name, type });

test.each<[string, WriteEntry[], ((bytes: Buffer) => Buffer)?]>([
  ["it is not a tar archive: check the source", [file("a")], () => Buffer.from("<html>Not found</html>")],
  ["it is not a tar archive: check the source", [file("a")], () => Buffer.alloc(4096, "<html>")],
  ["the archive has no entries", [file("a")], () => Buffer.alloc(1024)],
  ["the archive is damaged after the entry a: ", [file("a"), file("b")], (bytes) => bytes.fill("c", 1024, 1025)],
  ["the entry pipe is a named pipe that cannot be unpacked: pack", [special("pipe", "FIFO")]],
  ["the entry null is a device that cannot be unpacked: pack", [special("null", "CharacterDevice")]],
  ["the entry d/../a has `..` in its name", [file("d/../a")]],
  ["the entry b has `..` in its name or its target", [file("a"), hardLink("b", "d/../a")]],
  ["the entry b is a hard link to a, which is no earlier file", [hardLink("b", "a")]],
  ["the entry b is a hard link to d, which is no earlier file", [special("d/", "Directory"), hardLink("b", "d")]],
  ["the entry a/b conflicts with another entry", [file("a"), file("a/b")]],
  ["the entry a conflicts with another entry", [file("a/b"), file("a")]],
  ["the entry a conflicts with another entry", [link("a", "x"), file("a/b")]],
  ["the entry a/b conflicts with another entry", [file("a"), link("a/b", "x")]],
  ["has a name that is too long", [file("n".repeat(300))]],
  ["has a name that is too long or too deep", [file(`${"d/".repeat(1100)}a`)]],
])("an error says: %s", async (message, entries, change = undefined) => {
  await expect(unpacked(entries, change)).rejects.toThrow(message);
});

test("two names that are not UTF-8 do not become one file", async () => {
  // The names get the same checksum as before.
  const inLatin1 = (bytes: Buffer) =>
    Buffer.from(bytes.toString("latin1").replace("~~x", "\xfc\0x").replace("{{x", "\xf6\0x"), "latin1");
  await expect(unpacked([file("M~~x", ""), file("M{{x", "")], inLatin1)).rejects.toThrow("not UTF-8");
});

test("the later of two entries with one name stays", async () => {
  const target = await unpacked([file("x"), file("a"), link("a", "x"), link("b", "x"), file("b")]);
  expect(await readlink(path.join(target, "a"))).toBe("x");
  expect(await readFile(path.join(target, "b"), "utf8")).toBe("b");
});

test.each([
  ["a target that leaves by way of another symlink", [link("out", "d/up/.."), link("d/up", "..")], "out"],
  ["a symlink below a symlink", [link("d/up", ".."), link("d/up/out", ".."), link("d/up/out/x", "y")], "below"],
  ["a hard link that moves a symlink up", [link("d/up", ".."), hardLink("out", "d/up")], "out"],
  ["a file below a symlink", [link("d/up", ".."), link("out", "d/up/.."), file("out/x")], "out"],
])("%s is refused, and nothing is written outside", async (_, entries, reason) => {
  const directory = await temporaryDirectory();
  await expect(unpacked(entries, undefined, directory)).rejects.toThrow(reason);
  expect((await readdir(directory)).sort()).toEqual(["packed.tar", "target"]);
});

test("a file loses its setuid bit, because the agent's user owns it", async () => {
  const target = await unpacked([file("program", "", 0o4755)]);
  expect((await lstat(path.join(target, "program"))).mode & 0o7700).toBe(0o700);
});

test("a compressed archive whose name does not say so is unpacked, within the size limit", async () => {
  expect(await readdir(await unpacked([file("a")], gzipSync))).toEqual(["a"]);
  await expect(unpacked([file("a", "a".repeat(2 ** 21))], gzipSync)).rejects.toThrow("larger than 1 MiB");
});
