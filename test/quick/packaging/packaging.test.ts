import { execFileSync, spawnSync, type SpawnSyncReturns } from "node:child_process";
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";

import { describe, expect, test } from "@jest/globals";

import { assembleDebian } from "../../../scripts/package/debian.mjs";
import { bundledPackages, NOTICES, packageNotices } from "../../../scripts/package/notices.mjs";
import { findRevision } from "../../../scripts/package/revision.mjs";
import { ROOT } from "../../support/manual/blocks.js";
import { missingPrograms, unlessMissing } from "../../support/prerequisite.js";

const read = (...path: string[]): string => readFileSync(join(ROOT, ...path), "utf8");

function directoryWith(files: Record<string, string>): string {
  const directory = mkdtempSync(join(tmpdir(), "steppe-packaging-"));
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(join(directory, path)), { recursive: true });
    writeFileSync(join(directory, path), text);
  }
  return directory;
}

test("the Debian package names what Compose files and outside servers need", () => {
  const directory = directoryWith({});
  assembleDebian(directoryWith({ "bin/steppe": "" }), directory);
  const control = readFileSync(join(directory, "DEBIAN/control"), "utf8");
  const named = (field: string) => new RegExp(`^${field}: (.*)`, "m").exec(control)[1].split(/, | \| /);
  const needed = ["ca-certificates", "conntrack", "containernetworking-plugins", "iproute2", "iptables"];
  expect(named("Recommends")).toEqual(expect.arrayContaining(needed));
  expect(named("Suggests")).toEqual(expect.arrayContaining(["docker.io", "podman"]));
});

test("all manifests and the lock file have one version", () => {
  const { version, packages } = JSON.parse(read("package-lock.json"));
  for (const path of ["", ...readdirSync(join(ROOT, "packages")).map((name) => `packages/${name}`)])
    for (const manifest of [JSON.parse(read(path, "package.json")), packages[path]]) {
      const named = { ...manifest.dependencies, ...manifest.devDependencies };
      const own = Object.keys(named).filter((name) => /^(@steppe\/|raft-ts$)/.test(name));
      expect([path, ...new Set([manifest.version, ...own.map((name) => named[name])])]).toEqual([path, version]);
    }
});

describe("licence notices", () => {
  const noticeOf = (fields: object, files: Record<string, string> = {}): string =>
    packageNotices([
      directoryWith({ "package.json": JSON.stringify({ name: "a", version: "1.0.0", ...fields }), ...files }),
    ]);

  test("an input of the bundler belongs to the innermost package, which may contain its dependencies", () => {
    const [inner, dependency] = ["node_modules/b/node_modules/@c/d", "node_modules/e"];
    const base = directoryWith({
      [`${inner}/package.json`]: '{"dependencies": {"e": "1"}}',
      [`${dependency}/package.json`]: "{}",
    });
    const inputs = { "src/a.js": {}, [`../${inner}/lib/x.js`]: {} };
    expect(bundledPackages({ inputs }, join(base, "cli"))).toEqual([join(base, inner), join(base, dependency)]);
  });

  test("a notice has all licence files of its package, and no others", () => {
    const own = { "LICENSE.md": "first", NOTICE: "second", "deps/c/COPYING": "third" };
    const notice = noticeOf({ license: "MIT" }, { ...own, "license.js": "wrong", "node_modules/b/LICENSE": "wrong" });
    expect(notice).toMatch(/a 1\.0\.0 \(MIT\)[^]*first[^]*second[^]*third/);
    expect(notice).not.toContain("wrong");
  });

  test("without a licence file, the README or the manifest is quoted", () => {
    expect(noticeOf({}, { "README.md": "# a\n\n## License\n\nCopyright Ann" })).toContain("Copyright Ann");
    expect(noticeOf({ license: "ISC", author: { name: "Ann" } })).toMatch(/licence ISC.* Ann/);
  });

  test.each([undefined, "UNLICENSED", "SEE LICENSE IN terms"])(
    "a package with only the licence %s fails",
    (license) => {
      expect(() => noticeOf({ license }, { "README.md": "# a" })).toThrow("a 1.0.0 has no licence information");
    },
  );

  test("the built program has those of every package in its source map, and of the web interface", () => {
    const notices = read("packages/cli/dist/program", NOTICES);
    const sources: string[] = JSON.parse(read("packages/cli/dist/program/agent.cjs.map")).sources;
    const mapped = new Set(sources.flatMap((path) => /.*node_modules\/((@[^/]+\/)?[^/]+)/.exec(path)?.[1] ?? []));
    expect(mapped.size).toBeGreaterThan(100);
    const names = [...mapped, "preact", "@xterm/xterm", "@fontsource-variable/inter", "swagger-ui-dist"];
    expect(names.filter((name) => !notices.includes(`=\n${name} `))).toEqual([]);
    expect(notices).toContain("SIL OPEN FONT LICENSE");
  });
});

describe("the revision", () => {
  const sources = (): string =>
    directoryWith({ ".gitattributes": read(".gitattributes"), "scripts/package/archived-commit.txt": "$Format:%H$\n" });

  unlessMissing(missingPrograms("git")).test("of a checkout, a changed one, and a source archive inside it", () => {
    const cwd = sources();
    const shell = (lines: string): string =>
      execFileSync("sh", ["-ec", lines], { cwd, encoding: "utf8", stdio: "pipe", env: { PATH: process.env["PATH"] } });
    shell("git init; git add .; git -c user.name=a -c user.email=a@example.com commit -m a");
    const commit = shell("git rev-parse HEAD").slice(0, 8);
    expect(findRevision(cwd, {})).toBe(commit);
    shell("git archive --prefix=unpacked/ HEAD | tar -x");
    expect(findRevision(cwd, {})).toBe(`${commit}.dirty`);
    expect(findRevision(join(cwd, "unpacked"), {})).toBe(commit);
  });

  test("without a repository it is unknown, unless the builder or npm names it", () => {
    const directory = sources();
    expect(findRevision(directory, { STEPPE_COMMIT: "", npm_package_resolved: directory })).toBe("");
    expect(findRevision(directory, { STEPPE_COMMIT: "5b0d2c81aa" })).toBe("5b0d2c81");
    expect(findRevision(directory, { npm_package_resolved: "git+file:///steppe#5b0d2c81aa" })).toBe("5b0d2c81");
    expect(() => findRevision(directory, { STEPPE_COMMIT: "main" })).toThrow("eight digits of a commit");
  });
});

unlessMissing(process.platform === "linux" ? undefined : "needs Linux").describe("npm run package", () => {
  const withoutTools = (...args: string[]): SpawnSyncReturns<string> =>
    spawnSync(process.execPath, [join(ROOT, "scripts/package.mjs"), ...args], {
      env: { PATH: directoryWith({}) },
      encoding: "utf8",
    });

  test("names the missing tools before it builds, and only those for the chosen processor", () => {
    const { status, stderr } = withoutTools();
    expect(status).toBe(1);
    expect(stderr).toMatch(/^Not found: dpkg-deb.*apt-get install .*patchelf .*binutils-.*\n.*--arch=\w+\n$/);
    expect(withoutTools(`--arch=${process.arch}`).stderr).toMatch(/^Not found: .*patchelf binutils( libatomic1)?\n$/);
  });

  test("refuses an unknown processor", () => {
    expect(withoutTools("--arch=amd64")).toMatchObject({
      status: 1,
      stderr: '--arch must be x64 or arm64, not "amd64".\n',
    });
  });
});
