import * as path from "node:path";

import type { TaskLayout } from "../src/directory/job-path.js";

/** The layout of a `raw_exec` task in this directory. */
export function layoutOf(task: string): TaskLayout {
  const at = (name: string): string => path.join(task, name);
  const directories = { task, shared: at("../alloc"), local: at("local"), secrets: at("secrets"), tmp: at("tmp") };
  return { directories, isolated: false, task: { Driver: "raw_exec" } };
}
