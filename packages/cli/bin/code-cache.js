// Loads the program's bundles with V8 code caches. Without them, compiling takes 0.3 s of an agent's start, and a
// quarter of a command such as `job run`.
const { isAscii } = require("node:buffer");
const { readdirSync, readFileSync, writeFileSync } = require("node:fs");
const { createRequire } = require("node:module");
const { compileFunction } = require("node:vm");
const { crc32 } = require("node:zlib");

const CACHE_SUFFIX = ".compiled";
const CHECKSUM_BYTES = 4;

/** Runs the bundle `name` of this directory, and loads the chunks that it requires in the same way. */
function runBundle(directory, name) {
  const requireWithNode = createRequire(`${directory}/${name}`);
  // Node applies source maps only to files that it loads itself.
  if (process.sourceMapsEnabled) return requireWithNode(`./${name}`);
  const modules = new Map();
  const requireInBundle = (specifier) =>
    specifier.startsWith("./") && specifier.endsWith(".cjs") ? load(specifier.slice(2)) : requireWithNode(specifier);
  // Node does not support import() in a script with a code cache: "A dynamic import callback was not specified".
  requireInBundle.importModule = (specifier) => import(specifier);

  function load(file) {
    if (modules.has(file)) return modules.get(file).exports;
    const path = `${directory}/${file}`;
    const source = readFileSync(path);
    const module = { exports: {} };
    const run = compile(path, source, { cachedData: readCodeCache(path, source) });
    modules.set(file, module);
    try {
      run.call(module.exports, module.exports, requireInBundle, module, path, directory);
    } catch (error) {
      modules.delete(file);
      throw error;
    }
    return module.exports;
  }
  return load(name);
}

/** Writes a code cache for each bundle and chunk. Another version of V8 rejects it, and compiles as usual. */
function writeCodeCaches(directory) {
  for (const file of readdirSync(directory).filter((name) => name.endsWith(".cjs"))) {
    const path = `${directory}/${file}`;
    const source = readFileSync(path);
    // esbuild escapes other characters, except in regular expressions.
    if (!isAscii(source)) throw new Error(`${file} is not ASCII: escape the other characters in regular expressions`);
    const compiled = compile(path, source, { produceCachedData: true }).cachedData;
    const checksum = Buffer.alloc(CHECKSUM_BYTES);
    checksum.writeUInt32BE(checksumOf(source, compiled));
    writeFileSync(path + CACHE_SUFFIX, Buffer.concat([checksum, compiled]));
  }
}

function compile(filename, source, options) {
  // The bundles are ASCII, so they can be read as Latin-1, which V8 need not copy.
  return compileFunction(source.latin1Slice(), ["exports", "require", "module", "__filename", "__dirname"], {
    filename,
    ...options,
  });
}

/** V8 checks only its version and the source's length. The checksum proves that the cache belongs to this source. */
function readCodeCache(path, source) {
  let stored;
  try {
    stored = readFileSync(path + CACHE_SUFFIX);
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

module.exports = { CACHE_SUFFIX, runBundle, writeCodeCaches };
