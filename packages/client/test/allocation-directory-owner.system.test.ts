import { chmod, readFile, stat, writeFile } from "node:fs/promises";
import * as path from "node:path";

import { afterEach, expect } from "@jest/globals";
import type { Artifact, Task } from "@steppe/structs";

import { missingRoot, unlessMissing } from "../../../test/support/prerequisite.js";
import { AllocationDirectory } from "../src/directory/allocation-directory.js";
import { fetchArtifact } from "../src/hooks/artifacts/fetch-artifact.js";
import { artifactSettings } from "../src/hooks/artifacts/settings.js";
import { removeTemporaryDirectories, shellTask, temporaryDirectory } from "./fixtures.js";
import { layoutOf } from "./task-layout.js";

afterEach(removeTemporaryDirectories);

unlessMissing(missingRoot).test("an allocation's directory is closed to others", async () => {
  const root = await temporaryDirectory();
  await chmod(root, 0o711);
  const options = { allocationsDirectory: root, driversDirectory: path.join(root, "drivers"), allocationId: "a" };
  const directory = new AllocationDirectory(options);
  const task = (Name: string): Task => shellTask("", { Name, DispatchPayload: { File: "in" } });
  await directory.build(task("one"), "eA==", false);
  const modeOf = async (file: string): Promise<string> => {
    const { mode, uid } = await stat(file);
    return `${uid} ${(mode & 0o777).toString(8)}`;
  };
  expect(await modeOf(directory.root)).toBe("0 700");
  // The user of a task that sees the machine's own files has to get through, and owns its files.
  await directory.build(task("two"), "eA==", false, { uid: 4321, gid: 4321 });
  expect(await modeOf(directory.root)).toBe("4321 700");
  expect(await modeOf(directory.task("two").secrets)).toBe("4321 700");
  expect(await modeOf(path.join(directory.task("two").local, "in"))).toBe("4321 644");
  expect(await readFile(path.join(directory.task("two").local, "in"), "utf8")).toBe("x");
});

unlessMissing(missingRoot).test("an artifact with chown belongs to the task's user, wherever it goes", async () => {
  const [source, task] = [await temporaryDirectory(), await temporaryDirectory()];
  await writeFile(path.join(source, "file"), "x");
  const settings = artifactSettings({ artifact: { allowed_directories: [source] } });
  const owners: number[] = [];
  for (const Chown of [false, true]) {
    const artifact = { GetterSource: `file://${source}/file`, GetterMode: "any", RelativeDest: "secrets", Chown };
    await fetchArtifact(artifact as Artifact, layoutOf(task), settings, { uid: 4321, gid: 4321 });
    owners.push((await stat(path.join(task, "secrets", "file"))).uid);
  }
  expect(owners).toEqual([0, 4321]);
});
