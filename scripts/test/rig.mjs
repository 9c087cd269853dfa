// Lets a script use a rig of test/support, which is written in TypeScript.
import { join } from "node:path";

import { root } from "../prepare.mjs";

/** Jest's module cannot be loaded outside Jest. The checks for prerequisites import it, to declare tests. */
const withoutJest = {
  name: "without-jest",
  setup(build) {
    build.onResolve({ filter: /^@jest\/globals$/ }, ({ path }) => ({ path, namespace: "jest" }));
    build.onLoad({ filter: /./, namespace: "jest" }, () => ({ contents: "export let describe, test;" }));
  },
};

/** Bundles and imports a file of test/support. Call `prepare` first: a fresh clone has no dependencies yet. */
export async function importRig(file) {
  const { build } = await import("esbuild");
  const { ownLocations } = await import("./bundles.mjs");
  const outfile = join(root, "node_modules/.cache", `${file.replaceAll("/", "-")}.mjs`);
  const entryPoints = [join(root, "test/support", file)];
  const plugins = [withoutJest, ownLocations];
  await build({ entryPoints, outfile, bundle: true, format: "esm", packages: "external", plugins });
  return import(outfile);
}
