// Puts together what the package `steppe` installs: the bundled program without its source maps, into dist/. npm runs this as
// `prepare`: for `npm pack`, and for an installation from a git URL. It also does so after `npm install` in a checkout, where
// nobody has asked for a package: only for a package does it say where that comes from.
import { chmodSync, cpSync, rmSync } from "node:fs";
import { join } from "node:path";

import { recordRevision } from "./package/revision.mjs";
import { prepare, root } from "./prepare.mjs";

if (process.env.npm_package_resolved !== undefined) {
  // `npm install -g GIT_URL` hands this setting on to the npm that should install the dependencies here, which then does not.
  delete process.env.npm_config_global;
  await prepare();
  const cli = join(root, "packages/cli");
  const out = join(root, "dist");
  rmSync(out, { recursive: true, force: true });
  cpSync(join(cli, "dist/program"), join(out, "program"), {
    recursive: true,
    filter: (path) => !path.endsWith(".map"),
  });
  // A commit changes no source file, so the bundle can be current and still name an earlier revision.
  recordRevision(join(out, "program"));
  cpSync(join(cli, "bin/program.mjs"), join(out, "program.mjs"));
  cpSync(join(cli, "bin/package.json"), join(out, "package.json"));
  cpSync(join(cli, "bin/node-flags.sh"), join(out, "node-flags.sh"));
  cpSync(join(cli, "bin/installed.js"), join(out, "steppe.js"));
  chmodSync(join(out, "steppe.js"), 0o755);
}
