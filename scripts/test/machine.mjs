// What the slower tiers get from this machine: the Node of the packages, other projects' programs, and namespaces.
import { spawnSync } from "node:child_process";
import { existsSync } from "node:fs";
import { delimiter } from "node:path";

import { cachedNode } from "../package/node.mjs";

/** Where .ci/install puts the programs that Debian does not have. */
const INSTALLED_PROGRAMS = "/var/cache/steppe-tests/programs/bin";

/** The tiers whose files may start engines, mount file systems, and add interfaces and firewall rules. */
export const SYSTEM_TIERS = ["system", "release", "soak"];

export const SYSTEM_NOTICE = `As far as the machine's programs and your rights allow, these tests
  - start Chromium, container engines, QEMU, PostgreSQL, and the nomad, consul, vault and tofu on the PATH,
  - fill the caches of pip and Go, and as root download Debian into /var/cache/steppe-tests,
  - as root, run each file in namespaces of its own, which hold its interfaces, mounts, images and processes,
  - without root, use the ports 4646 to 4706 and your container engine, where they replace the tag steppe:local.`;

/** The program of the Node that the packages bring. Outside of CI, this Node stands in if that cannot be downloaded. */
export function findPackagedNode() {
  try {
    return cachedNode();
  } catch (error) {
    if (process.env.CI) throw error;
    console.log(`The download has failed, so the tests run on Node ${process.versions.node}.`);
    return process.execPath;
  }
}

export function addInstalledProgramsToPath() {
  if (existsSync(INSTALLED_PROGRAMS)) process.env.PATH = INSTALLED_PROGRAMS + delimiter + process.env.PATH;
}

/** Whether isolate.sh can work. Root in a container may lack the rights, and then cannot change a network either. */
export const canIsolate = () =>
  process.getuid?.() === 0 && spawnSync("unshare", ["--net", "--mount", "true"]).status === 0;
