import { expect, test } from "@jest/globals";

import { dependsOnDestination, portRules } from "../../../src/https/port-rules.js";

test("a diversion ends by itself, also in a saved firewall that is restored later", () => {
  const { nat } = portRules("iptables", { to: ["169.254.44.2"], untilMs: Date.UTC(2030, 0) });
  expect(nat.chains["STEPPE-HTTPS-NEW"][0]).toBe("-m time --datestart 2030-01-01T00:00:00 -j RETURN");
});

test.each([
  ["*mangle;-A INPUT -j own;-A own -d 192.0.2.1/32 -j DROP", true],
  ["*filter;-A OUTPUT -d 169.254.0.0/16 -j REJECT", true],
  ["*filter;-A OUTPUT -d 169.254.169.254/32 -j REJECT;-A INPUT -s 192.0.2.0/24 -j DROP", false],
  ["*filter;-A INPUT -j DOCKER;*nat;-A OUTPUT ! -d 127.0.0.0/8 -j DOCKER;-A DOCKER -d 192.0.2.1/32 -j DNAT", false],
])("%s forbids a diversion: %s", (saved, expected) => {
  expect(dependsOnDestination(saved.replaceAll(";", "\n"), ["192.0.2.1"])).toBe(expected);
});
