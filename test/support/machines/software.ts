import { execFile } from "node:child_process";
import { createHash } from "node:crypto";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";

import { assembleDebian } from "../../../scripts/package/debian.mjs";
import { ROOT } from "../manual/blocks.js";
import { withHostNetwork } from "../downloads.js";

const run = promisify(execFile);
const BUILD = join(ROOT, "test/support/machines/build-debian.sh");
/** A changed script builds new layers. */
const CACHE = `/var/cache/steppe-tests/debian-${createHash("sha256").update(readFileSync(BUILD)).digest("hex").slice(0, 8)}`;

/** restic and rclone, from .ci/install. */
export const BACKUP_PROGRAMS = "/var/cache/steppe-tests/programs-backup/bin";

async function buildLayer(name: string): Promise<string> {
  await run(...withHostNetwork(BUILD, [CACHE, name]), { maxBuffer: 2 ** 26 });
  return join(CACHE, name);
}

/** The layers of a Debian that has only systemd and curl. The first call on a host downloads it. */
export async function emptyDebian(): Promise<string[]> {
  return [await buildLayer("debian")];
}

/** The layers of a Debian with Docker, the CNI plugins, jq, and the files of a BusyBox image in /srv/busybox.tar. */
export async function debianWithDocker(): Promise<string[]> {
  const lower = await emptyDebian();
  return [await buildLayer("docker"), ...lower];
}

/**
 * Writes a Debian package that has the real service, configuration and maintainer scripts. In place of a copy of the
 * program and of Node, which takes a minute to pack, its `steppe` runs the host's. The machine must share both.
 */
export async function packageProgram(program: string, file: string): Promise<void> {
  const work = mkdtempSync(join(tmpdir(), "steppe-package-"));
  mkdirSync(join(work, "tree/bin"), { recursive: true });
  writeFileSync(join(work, "tree/bin/steppe"), `#!/bin/sh\nexec "${process.execPath}" "${program}" "$@"\n`, {
    mode: 0o755,
  });
  assembleDebian(join(work, "tree"), join(work, "debian"));
  // The agent looks beside its Node, which is the host's here, and then on the PATH.
  for (const directory of ["usr/lib/steppe/bin", "usr/bin"])
    symlinkSync(join(BACKUP_PROGRAMS, "restic"), join(work, "debian", directory, "restic"));
  await run("dpkg-deb", ["--build", "--root-owner-group", "-Znone", join(work, "debian"), file]);
  rmSync(work, { recursive: true });
}
