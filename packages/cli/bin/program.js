// The bundled program and, beside it, what V8 has compiled of it: an agent spends 0.3 s of every start on compiling 5 MB otherwise.
import { readFileSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { dirname } from "node:path";
import { setFlagsFromString } from "node:v8";
import { compileFunction } from "node:vm";
import { crc32 } from "node:zlib";

const CHECKSUM_BYTES = 4;

/** Runs the bundle at this path. */
export function runProgram(path) {
  const require = createRequire(path);
  // Node looks for the source maps only of what it loads itself.
  if (process.sourceMapsEnabled) return void require(path);
  // V8 rejects cached code if any flag differs from when it was compiled. The heap keeps the size that it has by now.
  setFlagsFromString("--max-old-space-size=0");
  const source = readFileSync(path);
  const module = { exports: {} };
  const run = compile(path, source, { cachedData: readCompiled(path, source) });
  run.call(module.exports, module.exports, require, module, path, dirname(path));
}

/** Writes what V8 makes of the bundle at this path. Another V8 does not take it, and compiles the bundle itself. */
export function writeCompiled(path) {
  const source = readFileSync(path);
  const compiled = compile(path, source, { produceCachedData: true }).cachedData;
  const checksum = Buffer.alloc(CHECKSUM_BYTES);
  checksum.writeUInt32BE(checksumOf(source, compiled));
  writeFileSync(compiledPath(path), Buffer.concat([checksum, compiled]));
}

function compile(filename, source, options) {
  // As texts that V8 does not have to copy: the bundle is ASCII.
  return compileFunction(source.latin1Slice(), ["exports", "require", "module", "__filename", "__dirname"], {
    filename,
    ...options,
  });
}

/** V8 compares versions and lengths, and trusts the rest: so whether it belongs to this very source has to be seen here. */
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
