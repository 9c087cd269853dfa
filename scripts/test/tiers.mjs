// The tiers of tests, and which file belongs to which. CONTRIBUTING.md says what each tier may use.
import { readdirSync } from "node:fs";
import { join } from "node:path";

import { root } from "../prepare.mjs";

/** `paths` are prefixes, in which `*` stands for one name. The longest one that matches a file decides its tier. */
export const TIERS = {
  quick: {
    command: "npm test",
    paths: ["packages/*/test/", "test/bench/", "test/docs/", "test/harness/", "test/quick/", "test/cluster/nemesis/"],
  },
  cluster: {
    command: "npm run test:cluster",
    paths: [
      "packages/cli/test/destructive/",
      "packages/cli/test/flags.test.ts",
      "packages/cli/test/nomad-link.test.ts",
      "packages/cli/test/team.test.ts",
      "packages/cli/test/transcript.test.ts",
      "packages/cli/test/transcripts.test.ts",
      "packages/client/test/allocation-life.test.ts",
      "packages/client/test/client.test.ts",
      "packages/client/test/collection.test.ts",
      "packages/client/test/damage.test.ts",
      "packages/client/test/hooks.test.ts",
      "packages/client/test/hooks/csi/node-csi.test.ts",
      "packages/client/test/order-and-health.test.ts",
      "packages/client/test/task-lifecycle.test.ts",
      "packages/consul/test/agent/anti-entropy.test.ts",
      "packages/consul/test/handlers/keys/kv-watches.test.ts",
      "packages/controller/test/hosts.test.ts",
      "packages/controller/test/operations.test.ts",
      "packages/leader/test/leader-loops.test.ts",
      "packages/nomad/test/handlers/changes-property.test.ts",
      "packages/nomad/test/handlers/cluster-network.test.ts",
      "packages/nomad/test/handlers/https.test.ts",
      "packages/peers/test/raft/driver.test.ts",
      "packages/pipeline/test/http/contract.test.ts",
      "packages/raft-ts/test/simulation.test.ts",
      "packages/sidecar/test/sidecar.test.ts",
      "packages/sim/test/mutations.test.ts",
      "packages/sim/test/product.test.ts",
      "packages/sim/test/simulation.test.ts",
      "packages/sim/test/workload.test.ts",
      "packages/testing/test/cluster.test.ts",
      "packages/testing/test/examples.test.ts",
      "test/cluster/",
      "test/conformance/",
      "test/consul/",
      "test/controller/",
      "test/docs/tutorial.test.ts",
      "test/interactions/",
      "test/security/",
      "test/specification/",
    ],
  },
  system: {
    command: "npm run test:system",
    notice: `These tests change the machine. As far as its programs and your rights allow, they
  - install Python packages and build Go modules, in temporary directories and in pip's and Go's caches,
  - start Chromium, PostgreSQL, Prometheus, Traefik, dnsmasq, and the nomad, consul, vault and tofu on the PATH,
  - build an image, replace the tag steppe:local, and use the ports 4646 to 4696,
  - as root: start dockerd, podman and QEMU, mount file systems, add network interfaces and firewall rules,
    download Debian into /var/cache/steppe-tests, and boot it in namespaces.`,
    paths: [
      "packages/cli/test/completion.test.ts",
      "packages/client/test/allocation-directory-owner.test.ts",
      "packages/drivers/test/docker/docker-driver.test.ts",
      "packages/drivers/test/docker/field-effects.test.ts",
      "packages/drivers/test/podman/podman-driver.test.ts",
      "packages/client/test/network/group-network.test.ts",
      "packages/drivers/test/exec-driver.test.ts",
      "packages/client/test/network/allocation-network.test.ts",
      "packages/controller/test/host-agent.test.ts",
      "packages/testing/test/forwarded-ports.test.ts",
      "test/clients/",
      "test/cluster-network/",
      "test/cluster/advertised-address.test.ts",
      "test/cluster/bridge-network.test.ts",
      "test/cluster/drivers.test.ts",
      "test/cluster/engines.test.ts",
      "test/cluster/node-agent/isolated-secrets.test.ts",
      "test/cluster/sample-jobs.test.ts",
      "test/compose/",
      "test/compose-files/",
      "test/csi/",
      "test/consul/consul-template.test.ts",
      "test/consul/go-client.test.ts",
      "test/consul/patroni.test.ts",
      "test/consul/prometheus.test.ts",
      "test/controller/host-agent.test.ts",
      "test/controller/python-agent.test.ts",
      "test/https/",
      "test/machines/",
      "test/manual/",
      "test/packages/",
      "test/peers/",
      "test/restarts/",
      "test/security/teams.test.ts",
      "test/security/two-namespaces.test.ts",
      "test/task-view/",
      "test/ui/",
    ],
  },
  soak: {
    command: "npm run test:soak",
    paths: ["packages/leader/test/event-loop.test.ts", "test/soak/"],
  },
};

export const matchesPath = (file, path) =>
  new RegExp(`^${path.replaceAll(".", "\\.").replaceAll("*", "[^/]+")}`).test(file);

/** The tier of a file, whose path is relative to the repository. Undefined if it has none. */
export function tierOf(file) {
  const matches = Object.entries(TIERS).flatMap(([tier, { paths }]) =>
    paths.filter((path) => matchesPath(file, path)).map((path) => ({ tier, length: path.length })),
  );
  return matches.sort((a, b) => b.length - a.length)[0]?.tier;
}

/** Lists every test file of the repository, wherever it is. */
export function listTestFiles(directory = "") {
  return readdirSync(join(root, directory), { withFileTypes: true }).flatMap((entry) => {
    const path = join(directory, entry.name);
    if (!entry.isDirectory()) return /\.test\.tsx?$/.test(path) ? [path] : [];
    return /^(\..*|node_modules|dist|dist-packages|data)$/.test(entry.name) ? [] : listTestFiles(path);
  });
}
