import { expect, test } from "@jest/globals";
import { seededRandom } from "@steppe/shared";

import { parseName } from "../../src/dns/names.js";
import { DnsResolution } from "../../src/dns/resolution.js";
import { dnsSettings } from "../../src/dns/settings.js";

const instance = (Node: string, Address: string) => ({
  Node: { ID: "of-a-server", Node, Datacenter: "global", Address: "10.0.0.9", Meta: {} },
  Service: { ID: "_nomad-task-1", Service: "web", Address, Port: 80, Weights: { Passing: 1, Warning: 1 } },
  Checks: [],
});
const Attributes = { "unique.consul.name": "own", "consul.datacenter": "global" };
const Nodes = [instance("own", "172.26.64.2"), instance("other", "172.26.64.3"), instance("other", "10.0.0.2")];

test.each([
  ["web.service.consul", Nodes],
  ["web.query.consul", { Nodes, Datacenter: "global", DNS: { TTL: "" } }],
])("%s has no address that is local to another node", async (name, data) => {
  const resolution = new DnsResolution({
    getJson: () => Promise.resolve({ status: 200, data }),
    settings: dnsSettings({}),
    region: "global",
    random: seededRandom(1),
    ownNode: () => ({ ID: "own", HTTPAddr: "10.0.0.1:4646", Attributes }),
  });
  const { answers } = await resolution.resolve(name, "A", parseName(name, "consul"));
  expect(answers.map((answer) => answer.data).sort()).toEqual(["10.0.0.2", "172.26.64.2"]);
});
