// Puts the installed program together: lib/node_modules with what `npm pack` makes, and the packages that it needs as the lock file has them.
// `node scripts/package/program.mjs DIRECTORY` is what the container image is built with; it has a Node of its own.
import { execFileSync } from "node:child_process";
import { chmodSync, cpSync, mkdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { join, relative, resolve } from "node:path";
import { fileURLToPath } from "node:url";

import { root } from "../prepare.mjs";
import { downloadPackage } from "./download.mjs";
import { NOTICES, packageNotices } from "./notices.mjs";

export const run = (command, ...args) =>
  execFileSync(command, args, { cwd: root, stdio: ["ignore", "pipe", "inherit"] });

/** @returns where the program is */
export function installProgram(tarball, directory, arch = process.arch) {
  const program = join(directory, "lib/node_modules/steppe");
  mkdirSync(program, { recursive: true });
  run("tar", "-C", program, "--strip-components=1", "-xzf", tarball);
  // This code cache is for the Node that ran the bundler.
  rmSync(join(program, "dist/program/agent.cjs.compiled"));
  const needed = run("npm", "ls", "--omit=dev", "--all", "--parseable", "--workspaces=false")
    .toString()
    .trim()
    .split("\n");
  const sources = needed
    .map((path) => relative(root, path))
    .filter((path) => path.startsWith("node_modules/") && !path.includes("/@types/"))
    .map((path) => installModule(path, join(directory, "lib"), arch));
  const bundled = readFileSync(join(program, "dist/program", NOTICES), "utf8");
  writeFileSync(join(directory, NOTICES), bundled + packageNotices(sources));
  cpSync(join(root, "LICENSE"), join(directory, "LICENSE"));
  return program;
}

/**
 * Copies the module at this path of the lock file. If it is for another processor, its sibling for `arch` is
 * downloaded instead. Returns a directory with all files of the module, since the copy lacks some licence files.
 */
function installModule(path, lib, arch) {
  const wanted = path.replace(new RegExp(`linux-${process.arch}$`), `linux-${arch}`);
  if (wanted === path) {
    const filter = (file) => isNeeded(relative(root, file), arch);
    cpSync(join(root, path), join(lib, path), { recursive: true, filter });
    return join(root, path);
  }
  const { packages } = JSON.parse(readFileSync(join(root, "package-lock.json"), "utf8"));
  downloadPackage({ ...packages[wanted], name: wanted.split("node_modules/").at(-1) }, join(lib, wanted));
  return join(lib, wanted);
}

/** Keeps what V8 makes of the program, for the same V8 only. */
export function compileProgram(node, program) {
  const [loader, script] = ["dist/program.mjs", "dist/program/agent.cjs"].map((file) => join(program, file));
  run(node, "-e", `import(${JSON.stringify(loader)}).then((m) => m.writeCompiled(${JSON.stringify(script)}))`);
}

/** Each `npm pack` replaces the checkout's `dist` and then reads it, so two of them take turns. */
export const pack = (directory) => run("flock", root, "npm", "pack", "--silent", "--pack-destination", directory);

/** Addons for other systems, and what only compilers read, are most of some packages. */
function isNeeded(path, arch) {
  const prebuilt = /\/prebuilds\/([^/]+)/.exec(path);
  if (prebuilt !== null) return prebuilt[1] === `linux-${arch}`;
  // esbuild has its program twice: in a package of its own, and in the place of the command.
  return !/\.(map|d\.ts|c|cc|cpp|h|md)$|\/deps\/|\/esbuild\/bin\//.test(path);
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  const directory = resolve(process.argv[2] ?? "");
  pack(directory);
  const { version } = JSON.parse(readFileSync(join(root, "package.json"), "utf8"));
  const tarball = join(directory, `steppe-${version}.tgz`);
  const program = installProgram(tarball, directory);
  rmSync(tarball);
  compileProgram(process.execPath, program);
  chmodSync(join(program, "dist/steppe.js"), 0o755);
  mkdirSync(join(directory, "bin"));
  symlinkSync("../lib/node_modules/steppe/dist/steppe.js", join(directory, "bin/steppe"));
}
