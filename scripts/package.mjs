#!/usr/bin/env node
// `npm run package`: what people install, in dist-packages/: the npm package, a Debian package, and an archive for other systems.
// The last two bring their own Node, so that the machine needs none. `--version=V` gives the Debian package another version.
import { spawnSync } from "node:child_process";
import { cpSync, mkdirSync, readFileSync, rmSync, statSync } from "node:fs";
import { join, relative } from "node:path";
import { parseArgs } from "node:util";

import { assembleDebian, PROCESSORS } from "./package/debian.mjs";
import { fetchNode } from "./package/node.mjs";
import { compileProgram, installProgram, run } from "./package/program.mjs";
import { prepare, root } from "./prepare.mjs";

const manifest = JSON.parse(readFileSync(join(root, "package.json"), "utf8"));
const { version } = parseArgs({ options: { version: { type: "string", default: manifest.version } } }).values;
const debianName = PROCESSORS[process.arch];
if (process.platform !== "linux" || debianName === undefined) {
  console.error(`There are packages for Linux on ${Object.keys(PROCESSORS).join(" and ")}, not for ${process.arch}.`);
  process.exit(1);
}
const files = join(root, "scripts/package");
const out = join(root, "dist-packages");
const work = join(out, "work");

const missing = ["dpkg-deb", "patchelf", "strip"].filter((tool) => spawnSync(tool, ["--version"]).error !== undefined);
if (missing.length > 0) {
  console.error(`${missing.join(" and ")} not found. On Debian: apt-get install dpkg-dev patchelf binutils`);
  process.exit(1);
}
await prepare();
rmSync(out, { recursive: true, force: true });
mkdirSync(work, { recursive: true });
run("npm", "pack", "--silent", "--pack-destination", out);
const tarball = join(out, `steppe-${manifest.version}.tgz`);

const tree = join(work, `steppe-${version}-linux-${process.arch}`);
assembleProgram(tree);
run("tar", "-C", work, "--owner=0", "--group=0", "-czf", `${tree.replace(work, out)}.tar.gz`, relative(work, tree));
const debian = join(out, `steppe_${version}_${debianName}.deb`);
assembleDebian(tree, join(work, "debian"), version);
run("dpkg-deb", "--build", "--root-owner-group", "-Zxz", "-z3", join(work, "debian"), debian);
rmSync(work, { recursive: true, force: true });
for (const path of [tarball, `${tree.replace(work, out)}.tar.gz`, debian])
  console.log(`${relative(root, path)}  ${(statSync(path).size / 2 ** 20).toFixed(1)} MiB`);

/** bin/steppe, with Node beside it, and the program in lib/node_modules. */
function assembleProgram(directory) {
  const program = installProgram(tarball, directory);
  const bin = join(directory, "bin");
  const node = fetchNode(bin);
  bringLibraries(node, join(directory, "lib"));
  cpSync(join(files, "steppe.sh"), join(bin, "steppe"));
  cpSync(join(root, "LICENSE"), join(directory, "LICENSE"));
  compileProgram(node, program);
}

/** The one library that Node wants and a small Debian has not; it looks for it beside itself. */
function bringLibraries(node, directory) {
  const known = run("ldconfig", "-p").toString();
  const library = /libatomic\.so\.1 .*=> (.+)/.exec(known)?.[1];
  if (library === undefined)
    throw new Error("libatomic.so.1 is not on this machine. On Debian: apt-get install libatomic1");
  cpSync(library, join(directory, "libatomic.so.1"), { dereference: true });
  cpSync("/usr/share/doc/libatomic1/copyright", join(directory, "libatomic.copyright"), { dereference: true });
  run("strip", node);
  run("patchelf", "--set-rpath", "$ORIGIN/../lib", node);
}
