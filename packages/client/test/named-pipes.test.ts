import { execFileSync } from "node:child_process";
import { readFile, truncate, writeFile } from "node:fs/promises";
import * as path from "node:path";

import { afterEach, expect, test } from "@jest/globals";
import type { Template } from "@steppe/structs";

import { loadArchive } from "../../drivers/src/container/loaded-images.js";
import { openTaskApi } from "../src/hooks/task-api/task-api.js";
import { templatesHook } from "../src/hooks/templates/hook.js";
import { preparedTask, removeTemporaryDirectories } from "./fixtures.js";
import { setUpTask } from "./task-setup.js";

afterEach(removeTemporaryDirectories);

/** A task's directories, with a named pipe at `local/pipe` and a large file at `local/large`. */
async function prepare() {
  const { directories } = await preparedTask();
  const [pipe, large] = [path.join(directories.local, "pipe"), path.join(directories.local, "large")];
  execFileSync("mkfifo", [pipe]);
  await writeFile(large, "");
  await truncate(large, 2 ** 30);
  const render = async (fields: Partial<Template>): Promise<void> => {
    const template = {
      SourcePath: "",
      DestPath: "local/out",
      EmbeddedTmpl: "",
      LeftDelim: "{{",
      RightDelim: "}}",
      ...fields,
    };
    const { setup } = await setUpTask([templatesHook], { Templates: [template as Template] }, {}, directories);
    await setup.prepare().finally(() => setup.stop("detached"));
  };
  return { pipe, large, render };
}

test.each([
  ["pipe", "pipe is not a regular file"],
  ["large", "large is larger than"],
])("a template that reads local/%s fails, and says why", async (name, reason) => {
  const { render } = await prepare();
  await expect(render({ EmbeddedTmpl: `{{ file "local/${name}" }}` })).rejects.toThrow(reason);
  await expect(render({ SourcePath: `local/${name}` })).rejects.toThrow(reason);
});

test.each(["pipe", "large"] as const)("a template replaces local/%s without reading it", async (name) => {
  const task = await prepare();
  await task.render({ EmbeddedTmpl: "text", DestPath: `local/${name}` });
  expect(await readFile(task[name], "utf8")).toBe("text");
});

test("a pipe is neither loaded as an image nor opened as the secrets directory", async () => {
  const { pipe } = await prepare();
  const engine = { stream: ({ body }) => body.toArray() };
  const access = { acquire: (_wanted, load) => load(() => undefined) };
  const space = { guard: (_transfer, load) => load(new AbortController().signal) };
  await expect(loadArchive({ engine, access, space } as never, "docker", pipe, await preparedTask())).rejects.toThrow(
    "not a regular file",
  );
  await expect(openTaskApi(pipe, {} as never)).rejects.toThrow("ENOTDIR");
});
