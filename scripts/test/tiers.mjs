// The tiers of tests, and which file belongs to which. CONTRIBUTING.md says what each tier may use.
import { readdirSync } from "node:fs";
import { join } from "node:path";

import { root } from "../prepare.mjs";

export const TIERS = {
  quick: {
    command: "npm test",
  },
  cluster: {
    command: "npm run test:cluster",
  },
  system: {
    command: "npm run test:system",
    notice: `These tests change the machine. As far as its programs and your rights allow, they
  - install Python packages and build Go modules, in temporary directories and in pip's and Go's caches,
  - start Chromium, PostgreSQL, Prometheus, Traefik, dnsmasq, and the nomad, consul, vault and tofu on the PATH,
  - build an image, replace the tag steppe:local, and use the ports 4646 to 4696,
  - as root: start dockerd, podman and QEMU, mount file systems, add network interfaces and firewall rules,
    download Debian into /var/cache/steppe-tests, and boot it in namespaces.`,
  },
  release: {
    command: "npm run test:release",
  },
  soak: {
    command: "npm run test:soak",
  },
};

/** The tier of a file, whose path is relative to the repository. Undefined if it has none. */
export function tierOf(file) {
  if (!/^packages\/[^/]+\/test\//.test(file)) return Object.keys(TIERS).find((tier) => file.startsWith(`test/${tier}/`));
  return Object.keys(TIERS).find((tier) => file.endsWith(`.${tier}.test.ts`)) ?? "quick";
}

/** Lists every test file of the repository, wherever it is. */
export function listTestFiles(directory = "") {
  return readdirSync(join(root, directory), { withFileTypes: true }).flatMap((entry) => {
    const path = join(directory, entry.name);
    if (!entry.isDirectory()) return /\.test\.tsx?$/.test(path) ? [path] : [];
    return /^(\..*|node_modules|dist|dist-packages|data)$/.test(entry.name) ? [] : listTestFiles(path);
  });
}
