import { mkdirSync, mkdtempSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";

import { expect, test } from "@jest/globals";

import { hostWarnings } from "../src/handlers/machines/host-checks.js";

const NETWORK = ["cni/portmap", "usr/sbin/iptables", "usr/bin/ip"];

test.each([
  [[...NETWORK, "usr/bin/docker"], "10.0.0.1", []],
  [NETWORK, "10.0.0.1", ["install Docker or Podman"]],
  [["usr/bin/docker", "bin/ip"], "10.0.0.1", ["need containernetworking-plugins, iptables:"]],
  [[...NETWORK, "usr/bin/snap", "snap/bin/docker"], "10.0.0.1", ["Docker's snap"]],
  [[...NETWORK, "usr/bin/podman", "sys/fs/selinux/enforce"], "10.0.0.1", ["selinuxlabel"]],
  [[...NETWORK, "usr/bin/docker"], "203.0.113.2", ["public address"]],
])("a host with %j at %s is warned of %j", (files, address, expected) => {
  const root = mkdtempSync(join(tmpdir(), "host-"));
  for (const file of files) {
    mkdirSync(dirname(join(root, file)), { recursive: true });
    if (file.startsWith("snap/")) symlinkSync(join(root, "usr/bin/snap"), join(root, file));
    else writeFileSync(join(root, file), "1");
  }
  const settings = { client: { cni_path: "/none:/cni", cluster_network: { enabled: true } } };
  const warnings = hostWarnings({ client: {}, settings, advertise: { http: `${address}:4646` } }, root);
  expect(warnings).toEqual(expected.map((text) => expect.stringContaining(text)));
});
