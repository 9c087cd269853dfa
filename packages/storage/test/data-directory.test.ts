import { spawn } from "node:child_process";
import { chmod, readFile, stat, writeFile } from "node:fs/promises";
import { join } from "node:path";

import { describe, expect, test } from "@jest/globals";

import { openDataDirectory } from "../src/data-directory.js";
import { openLogStore } from "../src/log-store.js";
import { withDirectory } from "./temporary-directory.js";

describe("openDataDirectory", () => {
  test("what holds secrets is closed to others, also where an earlier version has left it open", () =>
    withDirectory(async (path) => {
      const directory = await openDataDirectory(path);
      const raft = directory.subdirectory("raft");
      const mode = async (): Promise<number> => (await stat(raft)).mode & 0o777;
      await (await openLogStore(raft)).close();
      expect(await mode()).toBe(0o700);
      await chmod(raft, 0o755);
      await (await openLogStore(raft)).close();
      expect(await mode()).toBe(0o700);
      await directory.close();
    }));

  test("creates the directory, and finds its id again", () =>
    withDirectory(async (root) => {
      const path = join(root, "a/b");
      const first = await openDataDirectory(path);
      expect(first.nodeId).toMatch(/^[0-9a-f-]{36}$/);
      expect(first.subdirectory("raft")).toBe(join(path, "raft"));
      await first.close();
      const second = await openDataDirectory(path);
      expect(second.nodeId).toBe(first.nodeId);
      await second.close();
    }));

  test("refuses a directory that is in use, and says by whom", () =>
    withDirectory(async (path) => {
      const first = await openDataDirectory(path);
      await expect(openDataDirectory(path)).rejects.toMatchObject({
        code: "directoryInUse",
        message: expect.stringContaining(`(pid ${process.pid})`),
      });
      await first.close();
      await (await openDataDirectory(path)).close();
    }));

  test("is free again after its holder was killed", () =>
    withDirectory(async (path) => {
      await (await openDataDirectory(path)).close();
      const level = import.meta.resolve?.("level") ?? "level";
      const script = `
        const { Level } = (await import(${JSON.stringify(level)})).default;
        const db = new Level(${JSON.stringify(join(path, "lock"))});
        await db.open();
        console.log("locked");
        setInterval(() => {}, 1000);`;
      const child = spawn(process.execPath, ["--input-type=module", "-e", script], {
        stdio: ["ignore", "pipe", "inherit"],
      });
      await new Promise((resolve) => child.stdout.once("data", resolve));
      await expect(openDataDirectory(path)).rejects.toMatchObject({ code: "directoryInUse" });
      const ended = new Promise((resolve) => child.once("exit", resolve));
      child.kill("SIGKILL");
      await ended;
      await (await openDataDirectory(path)).close();
    }));

  test("refuses a newer format with both versions in one line", () =>
    withDirectory(async (path) => {
      await (await openDataDirectory(path)).close();
      await writeFile(join(path, "format.json"), JSON.stringify({ format: 7 }));
      const error = await openDataDirectory(path).catch((thrown: unknown) => thrown);
      expect(error).toMatchObject({ code: "formatNewer" });
      expect((error as Error).message).toMatch(/format 7, .* up to format 5:/);
    }));

  test("keeps format 2 until it is raised, and the raised format from then on", () =>
    withDirectory(async (path) => {
      const formatNow = async () => JSON.parse(await readFile(join(path, "format.json"), "utf8")).format;
      const first = await openDataDirectory(path);
      expect(await formatNow()).toBe(2);
      await first.raiseFormat(3);
      await first.close();
      const second = await openDataDirectory(path);
      expect([await formatNow(), second.nodeId]).toEqual([3, first.nodeId]);
      await second.close();
    }));

  test("an older format is taken over, and no older version opens it after that", () =>
    withDirectory(async (path) => {
      await (await openDataDirectory(path)).close();
      await writeFile(join(path, "format.json"), JSON.stringify({ format: 1 }));
      await (await openDataDirectory(path)).close();
      expect(JSON.parse(await readFile(join(path, "format.json"), "utf8"))).toEqual({ format: 2 });
    }));

  test("refuses damaged files rather than starting afresh", () =>
    withDirectory(async (path) => {
      await (await openDataDirectory(path)).close();
      const format = await readFile(join(path, "format.json"));
      await writeFile(join(path, "format.json"), "{");
      await expect(openDataDirectory(path)).rejects.toMatchObject({ code: "formatUnreadable" });
      await writeFile(join(path, "format.json"), format);
      await writeFile(join(path, "node-id"), "");
      await expect(openDataDirectory(path)).rejects.toMatchObject({ code: "formatUnreadable" });
    }));

  test("names a path that cannot be a directory", () =>
    withDirectory(async (root) => {
      await writeFile(join(root, "file"), "");
      await expect(openDataDirectory(join(root, "file"))).rejects.toMatchObject({ code: "directoryUnusable" });
    }));
});
