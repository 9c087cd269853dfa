// The long-term release of Node that the packages bring, and that CI tries too. The npm registry has its programs.
// `node scripts/package/node.mjs DIRECTORY` puts it there.
import { readFileSync, renameSync, rmSync } from "node:fs";
import { join, resolve } from "node:path";
import { fileURLToPath } from "node:url";

import { downloadPackage } from "./download.mjs";
import { formatNotice } from "./notices.mjs";

const VERSION = "26.15.0";

/** @returns the path of the program, and its licence notice */
export function fetchNode(directory, arch = process.arch) {
  const unpacked = join(directory, "unpacked");
  const node = join(directory, "node");
  downloadPackage({ name: `node-linux-${arch}`, version: VERSION }, unpacked, ["bin/node", "LICENSE"]);
  renameSync(join(unpacked, "bin/node"), node);
  const notice = formatNotice(`Node.js ${VERSION}`, readFileSync(join(unpacked, "LICENSE"), "utf8"));
  rmSync(unpacked, { recursive: true });
  return { node, notice };
}

if (process.argv[1] === fileURLToPath(import.meta.url)) fetchNode(resolve(process.argv[2] ?? ""));
