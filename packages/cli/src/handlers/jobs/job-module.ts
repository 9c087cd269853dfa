import { mkdtempSync, rmSync } from "node:fs";
import { readFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { pathToFileURL } from "node:url";

import { errorMessage } from "@steppe/shared";
import { findPackageFile } from "@steppe/shared/package-file";
import { decodeText } from "@steppe/shared/text";
import type { Loader, Plugin } from "esbuild";

import { errors } from "../../errors.js";

/**
 * After bundling, `import.meta` would refer to the temporary bundle. It is replaced with each source file's own
 * location, so that a job can read files that lie next to it.
 */
const IMPORT_META = {
  "import.meta.url": "$moduleUrl",
  "import.meta.filename": "$moduleFile",
  "import.meta.dirname": "$moduleDirectory",
};

const importMetaPlugin: Plugin = {
  name: "import-meta",
  setup: (build) => {
    build.onLoad({ filter: /\.[cm]?[jt]sx?$/i }, async ({ path }) => {
      const text = decodeText(await readFile(path), path);
      // The names of esbuild's loaders are in lower case.
      const loader = path.toLowerCase().replace(/^.*\.[cm]?/, "") as Loader;
      if (!text.includes("import.meta")) return { contents: text, loader };
      const [url, file, directory] = [pathToFileURL(path).href, path, dirname(path)].map((one) => JSON.stringify(one));
      const constants = `const $moduleUrl = ${url}, $moduleFile = ${file}, $moduleDirectory = ${directory};`;
      return { contents: `${constants}${text}`, loader };
    });
  },
};

/** Loads a TypeScript job file. Its default export is a job, or a function from the `-var` values to a job. */
export async function loadJobModule(path: string, variables: Readonly<Record<string, string>> = {}): Promise<unknown> {
  const { build } = await import("esbuild");
  const directory = mkdtempSync(join(tmpdir(), "steppe-job-"));
  try {
    const outfile = join(directory, "job.mjs");
    await build({
      entryPoints: [path],
      outfile,
      bundle: true,
      platform: "node",
      format: "esm",
      target: "node26",
      sourcemap: "inline",
      logLevel: "silent",
      define: IMPORT_META,
      plugins: [importMetaPlugin],
      // Use this program's copy of the library, so that the job file needs no node_modules.
      alias: { "@steppe/job": findPackageFile("@steppe/job", import.meta.url) },
    });
    const module = (await import(pathToFileURL(outfile).href)) as { default?: unknown };
    const exported = module.default;
    if (exported === undefined) throw new Error("it has no default export: write `export default job({ ... })`");
    return typeof exported === "function"
      ? await (exported as (given: typeof variables) => unknown)(variables)
      : exported;
  } catch (error) {
    const first = (error as { errors?: { text: string; location: { line: number; column: number } | null }[] })
      .errors?.[0];
    const position = first?.location ? ` (line ${first.location.line}, column ${first.location.column + 1})` : "";
    throw errors.file({ path, reason: first ? `${first.text}${position}` : errorMessage(error) }, error);
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
}
