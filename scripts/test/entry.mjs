// The one file that Jest runs. It loads the test files of this process, each into a group that has the file's path as
// its name. The files share a context, because a new one for each file costs more than most files' tests.
import { describe } from "@jest/globals";

/** @type {import("./environment.mjs").TestFiles} */
const testFiles = Reflect.get(globalThis, "testFiles");

for (const file of testFiles.paths) {
  describe(file, () => undefined);
  await testFiles.load(file, (path) => import(path));
}
