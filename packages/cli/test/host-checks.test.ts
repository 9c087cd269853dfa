import { mkdirSync, mkdtempSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";

import { expect, test } from "@jest/globals";
import { resolveConfiguration } from "@steppe/agent/configuration";

import { hostWarnings } from "../src/handlers/machines/host-checks.js";

const NETWORK = ["usr/lib/cni/portmap", "usr/sbin/iptables", "usr/bin/ip"];

test.each([
  [[...NETWORK, "usr/bin/docker"], "10.0.0.1", []],
  [["usr/libexec/cni/portmap", ...NETWORK.slice(1), "usr/bin/podman"], "10.0.0.1", []],
  [NETWORK, "10.0.0.1", ["install Docker or Podman"]],
  [["usr/bin/docker", "bin/ip"], "10.0.0.1", ["need containernetworking-plugins, iptables:"]],
  [[...NETWORK, "usr/bin/snap", "snap/bin/docker"], "10.0.0.1", ["Docker's snap"]],
  [[...NETWORK, "usr/bin/podman", "sys/fs/selinux/enforce"], "10.0.0.1", ["selinuxlabel"]],
  [[...NETWORK, "usr/bin/docker"], "203.0.113.2", ["public address"]],
])("a host with %j at %s is warned of %j", (files, address, expected) => {
  expect(warningsOf(files, address)).toEqual(expected.map((text) => expect.stringContaining(text)));
});

test.each([
  ["# nameserver 10.0.0.53", "", ["has no nameserver"]],
  ["nameserver 127.0.0.1\nnameserver ::1", "", ["only name servers on loopback"]],
  ["nameserver 127.0.0.1\nnameserver 10.0.0.53", "", []],
  ["nameserver 127.0.0.53", "nameserver 10.0.0.53", []],
])("a resolv.conf with %j, and systemd's with %j, is warned of %j", (own, upstream, expected) => {
  const texts = { "etc/resolv.conf": own, "run/systemd/resolve/resolv.conf": upstream };
  const warnings = warningsOf([...NETWORK, "usr/bin/docker"], "10.0.0.1", texts);
  expect(warnings).toEqual(expected.map((text) => expect.stringContaining(text)));
});

function warningsOf(files, address, texts = { "etc/resolv.conf": "nameserver 10.0.0.53" }) {
  const root = mkdtempSync(join(tmpdir(), "host-"));
  for (const file of [...files, ...Object.keys(texts)]) {
    mkdirSync(dirname(join(root, file)), { recursive: true });
    if (file.startsWith("snap/")) symlinkSync(join(root, "usr/bin/snap"), join(root, file));
    else writeFileSync(join(root, file), texts[file] ?? "1");
  }
  const { settings } = resolveConfiguration({ data_dir: root }, { dev: true });
  return hostWarnings({ client: {}, settings, advertise: { http: `${address}:4646` } }, root);
}
