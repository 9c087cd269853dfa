// The licence notices of other people's work that Steppe bundles or ships. The bundler strips comments, and nearly
// every licence requires its notice in each copy.
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { join, relative, resolve } from "node:path";

export const NOTICES = "THIRD-PARTY-NOTICES.txt";

const RULE = "=".repeat(80);
export const LICENCE_FILE = /(^|[.-])((un)?licen[cs]e|copying|copyright|notice)/i;
const CODE_FILE = /\.([cm]?[jt]s|json|map)$/;
const README_SECTION = /^(#+ *licen[cs]e|licen[cs]e\s*\n[-=]{3})[^]*/im;

/**
 * The directories of the npm packages that esbuild has read, from its working directory `base`. Their dependencies are
 * included, because some packages, such as tar, are published as bundles that contain them.
 */
export function bundledPackages(metafile, base) {
  const read = Object.keys(metafile.inputs)
    .map((input) => /^(.*\/)?node_modules\/(@[^/]+\/)?[^/]+/.exec(input)?.[0])
    .filter((directory) => directory !== undefined)
    .map((directory) => resolve(base, directory));
  const found = new Set(read);
  for (const directory of found) for (const dependency of dependenciesOf(directory)) found.add(dependency);
  return [...found];
}

const manifestOf = (directory) => JSON.parse(readFileSync(join(directory, "package.json"), "utf8"));

function dependenciesOf(directory) {
  const searched = createRequire(join(directory, "package.json")).resolve.paths("any-package") ?? [];
  return Object.keys(manifestOf(directory).dependencies ?? {})
    .filter((name) => !name.startsWith("@types/"))
    .flatMap((name) => searched.map((modules) => join(modules, name)).find(existsSync) ?? []);
}

export const formatNotice = (title, text) => `${RULE}\n${title}\n${RULE}\n\n${text.trim()}\n\n`;

/** The notices of the npm packages in these directories. Throws if a package says nothing about its licence. */
export function packageNotices(directories) {
  const notices = [...new Set(directories)].map(packageNotice);
  return [...new Set(notices)].sort().join("");
}

function packageNotice(directory) {
  const { name, version, license, author } = manifestOf(directory);
  const declared = license?.type ?? license;
  const files = licenceFiles(directory)
    .sort()
    .map((file) => `--- ${relative(directory, file)} ---\n\n${readFileSync(file, "utf8").trim()}`);
  const text = files.join("\n\n") || readmeSection(directory);
  if (!text && (!declared || /^(UNLICENSED|SEE )/.test(declared)))
    throw new Error(`${name} ${version} has no licence information, so it cannot be shipped: replace ${directory}`);
  const byAuthor = author ? ` Its author is ${author.name ?? author}.` : "";
  return formatNotice(
    `${name} ${version}${declared ? ` (${declared})` : ""}`,
    text || `The package declares the licence ${declared}, and includes no text of it.${byAuthor}`,
  );
}

/** Subdirectories count too: a native module has the licences of its C libraries there. */
function licenceFiles(directory) {
  return readdirSync(directory, { withFileTypes: true }).flatMap((entry) => {
    const path = join(directory, entry.name);
    if (entry.isDirectory()) return entry.name === "node_modules" ? [] : licenceFiles(path);
    return LICENCE_FILE.test(entry.name) && !CODE_FILE.test(entry.name) ? [path] : [];
  });
}

function readmeSection(directory) {
  const readme = ["README.md", "Readme.md", "readme.md"].map((name) => join(directory, name)).find(existsSync);
  return readme && README_SECTION.exec(readFileSync(readme, "utf8"))?.[0];
}
