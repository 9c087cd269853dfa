import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { afterAll, expect, test } from "@jest/globals";

import { deletionsOfStalePorts } from "../../src/network/stale-port-rules.js";

const [OWN, STARTING, NOMADS, ENDED] = [1, 2, 3, 4].map((digit) => `0000000${digit}-0000-4000-8000-000000000000`);
const dataDir = mkdtempSync(join(tmpdir(), "steppe-leases-"));
mkdirSync(join(dataDir, "leased"));
writeFileSync(join(dataDir, "leased/198.51.100.3"), `${NOMADS}\r\neth0`);
afterAll(() => rmSync(dataDir, { recursive: true }));

const lists = [
  { name: "leased", plugins: [{ ipam: { type: "host-local", dataDir } }] },
  { name: "dhcp", plugins: [{ ipam: { type: "dhcp" } }] },
];
const attachment = { list: lists[1], portMappings: [{ hostPort: 80 }] };
const records = new Map([
  [OWN, { attachment, result: { ips: [{ address: "198.51.100.2/24" }, { address: "fd00::2/64" }] }, status: {} }],
  [STARTING, { attachment, result: null, status: null }],
]);

test.each([
  ["a running allocation", "stay", "dhcp", OWN, 80, "198.51.100.2"],
  ["its IPv6 address", "stay", "dhcp", OWN, 80, "[fd00::2]"],
  ["its address before a reboot", "go", "dhcp", OWN, 80, "198.51.100.7"],
  ["an allocation that is starting", "stay", "dhcp", STARTING, 80, "198.51.100.7"],
  ["an ended allocation of the cluster network", "go", "steppe-cluster", ENDED, 81, "198.51.100.7"],
  ["another agent's allocation with a lease", "stay", "leased", NOMADS, 81, "198.51.100.3"],
  ["an allocation whose lease another has", "go", "leased", ENDED, 81, "198.51.100.3"],
  ["an allocation without a lease", "go", "leased", ENDED, 81, "198.51.100.7"],
  ["one without a lease whose address responds", "stay", "leased", NOMADS, 81, "127.0.0.2"],
  ["a container of Podman", "stay", "leased", "a".repeat(64), 81, "198.51.100.7"],
  ["an unknown network", "stay", "other", ENDED, 80, "198.51.100.2"],
  ["an unknown allocation in a network without leases", "stay", "dhcp", NOMADS, 81, "198.51.100.7"],
  ["one whose port this agent has given away", "go", "dhcp", ENDED, 80, "198.51.100.7"],
  ["one whose address an allocation has", "go", "dhcp", ENDED, 81, "198.51.100.2"],
])("the port rules of %s %s", async (_, outcome, network, id, port, address) => {
  const rules = [
    `CNI-DN-1 -p tcp -m tcp --dport ${port} -j DNAT --to-destination ${address}:8080`,
    `CNI-HOSTPORT-DNAT -p tcp -m comment --comment "dnat name: \\"${network}\\" id: \\"${id}\\"" -j CNI-DN-1`,
    "CNI-HOSTPORT-DNAT -m comment --comment steppe-port-ranges -j CNI-DN-1",
  ];
  const deletions = await deletionsOfStalePorts(rules.map((rule) => `-A ${rule}\n`).join(""), { records, lists });
  expect(deletions).toEqual(outcome === "go" ? [...rules.map((rule) => `-D ${rule}`), "-X CNI-DN-1"] : []);
});
