import { expect, test } from "@jest/globals";

import { directoryHook } from "../src/hooks/directory/hook.js";
import type { TaskContext } from "../src/hooks/hook.js";
import type { NodeContext } from "../src/hooks/node-context.js";

test("an agent that finds at a task's start that it cannot mount warns once", async () => {
  const warnings: unknown[] = [];
  const memory = {
    canMount: true,
    mount() {
      this.canMount = false;
      return Promise.resolve("a mount namespace of its own");
    },
  };
  const logger = { warn: (_text, fields) => warnings.push(fields) };
  const provider = directoryHook({ memory, logger } as unknown as NodeContext);
  for (const Name of ["first", "second"]) {
    const context = {
      needsDirectory: true,
      task: { Name },
      allocation: { ID: "a", Job: {}, AllocatedResources: {} },
      directory: { build: (...values) => values.at(-1)() },
      directories: {},
      environment: { interpolateValue: (value) => value },
      owner: () => undefined,
      record: () => ({ set: () => undefined }),
    };
    await provider.forTask!(context as unknown as TaskContext)!.ensure!(undefined as never);
  }
  expect(warnings).toEqual([{ allocation: "a", task: "first", reason: "a mount namespace of its own" }]);
});
