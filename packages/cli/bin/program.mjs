// Runs the agent's bundle with a V8 code cache. Without the cache, compiling 5 MB takes 0.3 s of every start.
import { isAscii } from "node:buffer";
import { readFileSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { dirname } from "node:path";
import { fileURLToPath } from "node:url";
import { setFlagsFromString } from "node:v8";
import { compileFunction } from "node:vm";
import { crc32 } from "node:zlib";

const CHECKSUM_BYTES = 4;

/**
 * Replaces this process with one whose heap and threads fit the machine, unless the user has chosen their sizes.
 * The launcher of the packages passes the flags itself.
 */
export async function restartWithNodeFlags() {
  const { execPath, execArgv, argv, platform, connected } = process;
  // The channel to a parent that forked this process would not survive.
  if (platform !== "linux" || connected) return;
  if (execArgv.some((flag) => /^--max[-_]old[-_]space[-_]size/.test(flag))) return;
  const { spawnSync } = await import("node:child_process");
  const script = '. "$0"; steppe_choose_flags ""; printf %s "$steppe_flags"';
  const file = fileURLToPath(new URL("node-flags.sh", import.meta.url));
  // The new process runs this function too, and must find no flag missing.
  const env = { NODE_OPTIONS: [process.env.NODE_OPTIONS, ...execArgv].join(" ") };
  const { stdout: flags } = spawnSync("/bin/sh", ["-c", script, file], { env, encoding: "utf8" });
  if (flags) process.execve(execPath, [execPath, ...flags.split(" "), ...execArgv, ...argv.slice(1)], process.env);
}

/** Runs the bundle at this path. */
export function runProgram(path) {
  const require = createRequire(path);
  // Node applies source maps only to files that it loads itself.
  if (process.sourceMapsEnabled) return void require(path);
  // V8 rejects cached code if any flag differs from when it was compiled. The heap keeps the size that it has by now.
  setFlagsFromString("--max-old-space-size=0");
  const source = readFileSync(path);
  const module = { exports: {} };
  const run = compile(path, source, { cachedData: readCompiled(path, source) });
  run.call(module.exports, module.exports, require, module, path, dirname(path));
}

/** Writes the bundle's code cache. Another version of V8 rejects it, and compiles the bundle as usual. */
export function writeCompiled(path) {
  const source = readFileSync(path);
  // esbuild escapes other characters, except in regular expressions.
  if (!isAscii(source)) throw new Error(`${path} is not ASCII: escape the other characters in regular expressions`);
  const compiled = compile(path, source, { produceCachedData: true }).cachedData;
  const checksum = Buffer.alloc(CHECKSUM_BYTES);
  checksum.writeUInt32BE(checksumOf(source, compiled));
  writeFileSync(compiledPath(path), Buffer.concat([checksum, compiled]));
}

function compile(filename, source, options) {
  // The bundle is ASCII, so it can be read as Latin-1, which V8 need not copy.
  return compileFunction(source.latin1Slice(), ["exports", "require", "module", "__filename", "__dirname"], {
    filename,
    ...options,
  });
}

/** V8 checks only its version and the source's length. The checksum proves that the cache belongs to this source. */
function readCompiled(path, source) {
  let stored;
  try {
    stored = readFileSync(compiledPath(path));
  } catch (error) {
    if (error.code === "ENOENT") return undefined;
    throw error;
  }
  const compiled = stored.subarray(CHECKSUM_BYTES);
  if (stored.byteLength < CHECKSUM_BYTES || stored.readUInt32BE(0) !== checksumOf(source, compiled)) return undefined;
  return compiled;
}

function checksumOf(source, compiled) {
  return crc32(compiled, crc32(source));
}

function compiledPath(path) {
  return `${path}.compiled`;
}
