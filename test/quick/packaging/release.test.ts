import { execFileSync, spawnSync } from "node:child_process";
import { mkdirSync, mkdtempSync, readFileSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";

import { expect, test } from "@jest/globals";

import { ROOT } from "../../support/manual/blocks.js";
import { missingPrograms, unlessMissing } from "../../support/prerequisite.js";

const RELEASED = "test/support/processes/released.ts";
/** The real scripts take an hour. This npm records them, and packs a program that prints its clone's commit. */
const NPM = `#!/bin/sh -e
echo "$*" >> "$HOME/calls.log"
test "$2" != "\${FAILS:-none}"
test "$2" = package || exit 0
name=steppe-0.10.0-linux-${process.arch}
mkdir -p dist-packages/$name/bin && cd dist-packages
printf '#!/bin/sh\\necho Steppe v0.10.0; echo Revision %s' $(git rev-parse --short=8 HEAD)$SUFFIX > $name/bin/steppe
chmod +x $name/bin/steppe
tar -czf $name.tar.gz $name
sha256sum *.gz > SHA256SUMS
`;

function manifests(version: string) {
  const root = { name: "steppe", version };
  const cli = { name: "@steppe/cli", version, dependencies: { "raft-ts": version, other: "0.9.0" } };
  const packages = { "": root, "packages/cli": cli, "node_modules/other": { version: "0.9.0" } };
  return {
    "package.json": root,
    "packages/cli/package.json": cli,
    "packages/raft-ts/package.json": { name: "raft-ts", version },
    "package-lock.json": { ...root, packages },
  };
}

function repository(upgrading = "## From 0.9.0\n") {
  const cwd = mkdtempSync(join(tmpdir(), "release-"));
  const files = {
    ...manifests("0.9.0"),
    "README.md": "0.9.0+3f9c1a7e (version 0.9) Steppe 0.9.0 beside Nomad",
    "docs/operating/upgrading.md": upgrading,
    [RELEASED]: readFileSync(join(ROOT, RELEASED), "utf8"),
    ".gitignore": "*.log\ndist-packages",
    ".gitconfig": "[user]\nname = Test\nemail = test@example.com",
    "bin/npm": NPM,
  };
  for (const [file, content] of Object.entries(files)) {
    mkdirSync(dirname(join(cwd, file)), { recursive: true });
    writeFileSync(join(cwd, file), typeof content === "string" ? content : JSON.stringify(content), { mode: 0o755 });
  }
  const env = { PATH: `${cwd}/bin:${process.env["PATH"]}`, HOME: cwd, TMPDIR: tmpdir() };
  const shell = (line: string): string => execFileSync("sh", ["-ec", line], { cwd, env, encoding: "utf8" }).trim();
  shell("git init -qb main; git add .; git commit -qm First");
  const release = (version: string, more = {}) =>
    spawnSync(process.execPath, [join(ROOT, "scripts/release.mjs"), version], {
      cwd,
      env: { ...env, ...more },
      encoding: "utf8",
    });
  return { shell, release };
}

const refused = (text: string) => ({ status: 1, stderr: expect.stringContaining(text) });

unlessMissing(missingPrograms("git", "tar", "sha256sum")).describe("npm run release", () => {
  test("sets the version, tests, packs, tags, and lists the commit for upgrades", () => {
    const { shell, release } = repository();
    expect(release("0.10.0")).toMatchObject({ status: 0, stderr: "" });
    for (const [file, content] of Object.entries(manifests("0.10.0")))
      expect(JSON.parse(shell(`git show v0.10.0:${file}`))).toEqual(content);
    expect(shell("cat README.md")).toBe("0.10.0+3f9c1a7e (version 0.10) Steppe 0.9.0 beside Nomad");
    expect(shell("sed -n 's/^run //p' calls.log | cut -d' ' -f1 | xargs")).toBe(
      "build generate check test:all test:soak package",
    );
    expect(shell(`grep 'const RELEASES =' ${RELEASED}`)).toContain(
      `, "${shell("git rev-parse --short=8 v0.10.0^0")}"];`,
    );
    expect(shell("git status --porcelain; cd dist-packages; sha256sum --quiet -c SHA256SUMS")).toBe("");
    expect(release("0.10.0")).toMatchObject(refused("exists"));
  });

  test("makes no tag after a failed test or a dirty package, and continues after a correction", () => {
    const { shell, release } = repository();
    expect(release("0.10.0", { FAILS: "test:all" })).toMatchObject(refused("test:all"));
    expect(release("0.10.0", { SUFFIX: ".dirty" })).toMatchObject(refused("must print"));
    expect(shell("git tag; git commit -q --allow-empty -m Correction")).toBe("");
    expect(release("0.10.0").status).toBe(0);
    expect(shell("git log --format=%s v0.10.0")).toBe("Correction\nRelease 0.10.0\nFirst");
  });

  test("changes nothing for a wrong version, missing steps for the upgrade, or uncommitted files", () => {
    const { shell, release } = repository("");
    for (const [version, text] of [
      ["v1", "Usage"],
      ["0.9.0", "higher"],
      ["0.10.0", "From 0.9.0"],
    ])
      expect(release(version)).toMatchObject(refused(text));
    expect(shell("git status --porcelain; git log --format=%s; touch new")).toBe("First");
    expect(release("0.10.0")).toMatchObject(refused("Commit or discard"));
  });
});
