// Builds the restic that the packages bring. Debian 12's is too old, and Go checks each module against its checksum.
import { execFileSync } from "node:child_process";
import { readdirSync, readFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { formatNotice, LICENCE_FILE } from "./notices.mjs";
import { PROCESSORS } from "./processors.mjs";

const MODULE = "github.com/restic/restic@v0.20.0";

/** Writes a statically linked `restic` into the directory. @returns its licence notices */
export function buildRestic(directory, arch = process.arch) {
  const env = { ...process.env, CGO_ENABLED: "0", GOOS: "linux", GOARCH: PROCESSORS[arch].debian, GOTOOLCHAIN: "auto" };
  const go = (cwd, ...args) => execFileSync("go", args, { cwd, env, encoding: "utf8" }).trim();
  console.error("Building restic, which takes some minutes the first time ...");
  const { Dir: source } = JSON.parse(go(tmpdir(), "mod", "download", "-json", MODULE));
  go(
    source,
    "build",
    "-trimpath",
    "-buildvcs=false",
    "-ldflags=-s -w",
    "-o",
    join(directory, "restic"),
    "./cmd/restic",
  );
  const format = "{{with .Module}}{{.Path}} {{.Version}}\t{{.Dir}}{{end}}";
  const modules = new Set(go(source, "list", "-deps", "-f", format, "./cmd/restic").split(/\n+/));
  return [...modules].sort().map(moduleNotice).join("");
}

function moduleNotice(line) {
  const [name, directory] = line.split("\t");
  const files = readdirSync(directory, { withFileTypes: true }).filter(
    (entry) => entry.isFile() && LICENCE_FILE.test(entry.name),
  );
  if (files.length === 0) throw new Error(`${name} has no licence file, so restic cannot be shipped`);
  // Go's own library has the licence of these modules.
  const title = `${name.trim()}${name.startsWith("golang.org/x/sys ") ? ", and Go" : ""} (in restic)`;
  return formatNotice(title, files.map((file) => readFileSync(join(directory, file.name), "utf8").trim()).join("\n\n"));
}
