import { expect, test } from "@jest/globals";

import { inputRules, portRules } from "../../../src/hooks/https/port-rules.js";

test("a diversion ends by itself, also in a saved firewall that is restored later", () => {
  const { nat } = portRules("iptables", { to: ["169.254.44.2"], untilMs: Date.UTC(2030, 0) });
  expect(nat.chains["STEPPE-HTTPS-NEW"][0]).toBe("-m time --datestart 2030-01-01T00:00:00 -j RETURN");
});

test("the rules for input are found in every table, through the chains of that table", () => {
  const mangle = ["-A INPUT -j own", "-A own -d 192.0.2.1/32 -j DROP"];
  const saved = ["*mangle", ...mangle, "*filter", "-A own -j ACCEPT", "-A INPUT -j DROP", "-A FORWARD -j DROP"];
  expect(inputRules(saved.join("\n"))).toEqual([...mangle, "-A INPUT -j DROP"]);
});
