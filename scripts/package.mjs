#!/usr/bin/env node
// `npm run package` writes what people install into dist-packages/: the npm package, a Debian package and an archive
// for each processor, and SHA256SUMS. The Debian packages and the archives include Node and restic.
// `--arch=x64` or `--arch=arm64` builds for one processor. `--version=V` gives the Debian packages another version.
import { createHash } from "node:crypto";
import { appendFileSync, copyFileSync, cpSync, mkdirSync, readFileSync, rmSync } from "node:fs";
import { basename, join, relative } from "node:path";
import { parseArgs } from "node:util";

import { assembleDebian } from "./package/debian.mjs";
import { fetchNode } from "./package/node.mjs";
import { formatNotice, NOTICES } from "./package/notices.mjs";
import { copyrightOf, missingTools, PROCESSORS, toolchainOf } from "./package/processors.mjs";
import { compileProgram, installProgram, pack, run } from "./package/program.mjs";
import { buildRestic } from "./package/restic.mjs";
import { prepare, root } from "./prepare.mjs";

const manifest = JSON.parse(readFileSync(join(root, "package.json"), "utf8"));
const { values } = parseArgs({ options: { version: { type: "string" }, arch: { type: "string" } } });
const { version = manifest.version, arch: chosen } = values;
const known = Object.keys(PROCESSORS);
const arches = chosen === undefined ? known : [chosen];
const out = join(root, "dist-packages");
const work = join(out, "work");

const problem = findProblem();
if (problem !== undefined) {
  console.error(problem);
  process.exit(1);
}
await prepare();
rmSync(out, { recursive: true, force: true });
mkdirSync(out);
pack(out);
const tarball = join(out, `steppe-${manifest.version}.tgz`);
for (const path of [tarball, ...arches.flatMap(buildPackages)]) {
  const content = readFileSync(path);
  appendFileSync(join(out, "SHA256SUMS"), `${createHash("sha256").update(content).digest("hex")}  ${basename(path)}\n`);
  console.log(`${relative(root, path)}  ${(content.length / 2 ** 20).toFixed(1)} MiB`);
}

function findProblem() {
  const names = known.join(" or ");
  if (process.platform !== "linux" || !known.includes(process.arch)) return `The build needs Linux on ${names}.`;
  if (chosen !== undefined && !known.includes(chosen)) return `--arch must be ${names}, not "${chosen}".`;
  const missing = missingTools(arches);
  if (missing === undefined || chosen !== undefined) return missing;
  return `${missing}\nTo build only for this machine's processor: npm run package -- --arch=${process.arch}`;
}

/** @returns the archive and the Debian package */
function buildPackages(arch) {
  console.error(`Packing for ${arch} ...`);
  const name = `steppe-${version}-linux-${arch}`;
  const archive = join(out, `${name}.tar.gz`);
  const debian = join(out, `steppe_${version}_${PROCESSORS[arch].debian}.deb`);
  assembleProgram(join(work, name), arch);
  assembleDebian(join(work, name), join(work, "debian"), version, arch);
  // The builder's umask must not decide who can read or change the installed files.
  run("chmod", "-R", "go=rX", work);
  run("tar", "-C", work, "--owner=0", "--group=0", "-czf", archive, name);
  run("dpkg-deb", "--build", "--root-owner-group", "-Zxz", "-z3", join(work, "debian"), debian);
  rmSync(work, { recursive: true });
  return [archive, debian];
}

/** bin/steppe, with Node and restic beside it, and the program in lib/node_modules. */
function assembleProgram(directory, arch) {
  const program = installProgram(tarball, directory, arch);
  const node = installNode(directory, arch);
  appendFileSync(join(directory, NOTICES), buildRestic(join(directory, "bin"), arch));
  cpSync(join(root, "scripts/package/steppe.sh"), join(directory, "bin/steppe"));
  // Only the package's own Node can write its code cache. Without one, the agent compiles the bundle when it starts.
  if (arch === process.arch) compileProgram(node, program);
}

/** Adds Node, and libatomic, which Node needs and a small Debian lacks. */
function installNode(directory, arch) {
  const { strip, libatomic } = toolchainOf(arch);
  const { node, notice } = fetchNode(join(directory, "bin"), arch);
  copyFileSync(libatomic.path, join(directory, "lib/libatomic.so.1"));
  run(strip.path, node);
  run("patchelf", "--set-rpath", "$ORIGIN/../lib", node);
  const copyright = readFileSync(copyrightOf(libatomic).path, "utf8");
  appendFileSync(join(directory, NOTICES), notice + formatNotice("libatomic (GCC)", copyright));
  return node;
}
