import { execFileSync, execSync, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, mkdtempSync, readFileSync, rmdirSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { expect, test } from "@jest/globals";

import { missingRoot, unlessMissing } from "../../../test/support/prerequisite.js";
import { until } from "../../../test/support/until.js";
import { confined, copyAtOneInstant, findFreezer, runChild, surveyDirectory, whileFrozen } from "../src/index.js";

const { signal } = new AbortController();
const newDirectory = (): string => mkdtempSync(join(tmpdir(), "steppe-copy-"));
const shell = (script: string, cwd: string): string => execSync(script, { cwd, encoding: "utf8" });

unlessMissing(missingRoot).describe("the copy of a volume", () => {
  test("has what changes before the pause, also if sizes and modification times hide it", async () => {
    const [directory, target, outside] = [newDirectory(), newDirectory(), newDirectory()];
    shell("echo secret >f", outside);
    shell(
      `mkdir a b link gone; for f in a/f b/f link/f gone/f old was; do echo $f >$f; touch -d @1 $f; done; ln -s ${outside} dir`,
      directory,
    );
    const survey = () => surveyDirectory({ directory }, { signal, syncs: false });
    await until(async () => !(await survey()).isBusy);
    const whilePaused = (work: () => Promise<void>): Promise<void> => {
      expect(shell("cat 0/old", target)).toBe("old\n");
      shell(
        `mv a c; mv b a; mv c b; echo new >old; touch -d @1 old; rm -r gone link was dir
        ln -s ${outside} link; mkdir was dir; echo inner >was/f; echo inner >dir/f`,
        directory,
      );
      return work();
    };
    await copyAtOneInstant({ trees: [{ directory }], target, root: newDirectory(), whilePaused, signal });
    expect(shell(`diff -r --no-dereference . ${target}/0; cat ${outside}/*`, directory)).toBe("secret\n");
  });

  test("is made by programs that a link leads to no other file", async () => {
    const [directory, outside] = [newDirectory(), newDirectory()];
    shell(
      `echo secret >${outside}/f; echo own >f; ln -s ${outside} absolute; ln -s ../../../../..${outside} relative; ln -s /proc/1/root proc`,
      directory,
    );
    const lines: string[] = [];
    const paths = ["f", "absolute/f", "relative/f", "proc/etc/passwd"].map((path) => `/volume/${path}`);
    for (const access of ["read", "write"]) {
      const prefix = confined({ root: newDirectory(), [access]: { "/volume": directory } });
      await runChild([...prefix, "cat", ...paths], { signal, codes: [1], onLine: (line) => lines.push(line) });
    }
    expect(lines).toEqual(["own", "own"]);
  });

  test("pauses a cgroup of version 2 until its work ends, or until the limit", async () => {
    execFileSync("mount", ["-t", "tmpfs", "tmpfs", "/sys/fs/cgroup"]);
    execFileSync("mount", ["-t", "cgroup2", "cgroup2", "/sys/fs/cgroup"]);
    const group = "/sys/fs/cgroup/docker-task.scope";
    const task = spawn("sleep", ["infinity"]);
    const isFrozen = (): boolean => readFileSync(`${group}/cgroup.events`, "utf8").includes("frozen 1");
    try {
      mkdirSync(group);
      expect(await findFreezer(task.pid!, /./)).toBeUndefined();
      writeFileSync(`${group}/cgroup.procs`, `${task.pid}`);
      const files = [(await findFreezer(task.pid!, /task/))!];
      await whileFrozen(files, 60_000, () => Promise.resolve(expect(isFrozen()).toBe(true)));
      await until(() => !isFrozen());
      await expect(whileFrozen(files, 300, () => new Promise(() => undefined))).rejects.toThrow("within the pause");
      await until(() => !isFrozen());
    } finally {
      task.kill("SIGKILL");
      await once(task, "exit");
      rmdirSync(group);
      execSync("umount /sys/fs/cgroup; umount /sys/fs/cgroup");
    }
  });
});
