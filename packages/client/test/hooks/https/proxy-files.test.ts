import { expect, test } from "@jest/globals";

import { servedFiles, slotsFor } from "../../../src/hooks/https/proxy-files.js";

const instances = (count: number) => Array.from({ length: count }, (_, at) => ({ Address: "10.0.0.1", Port: at + 1 }));
const route = (Domain: string, Instances = instances(1)) => ({ Domain, Instances });
const certificatesOf = (...domains: string[]) => ({
  Thumbprint: "thumbprint",
  LoopbackCertificate: "",
  LoopbackKey: "",
  Certificates: domains.map((Domain) => ({ Domain, Chain: "chain\n", PrivateKeyPEM: "key" })),
});

test("only a new domain, or more instances than slots, changes the configuration", () => {
  const slots = slotsFor({ Routes: [route("a.example"), route("b.example")] }, {});
  expect(slotsFor({ Routes: [route("a.example", instances(24))] }, slots)).toBe(slots);
  expect(slotsFor({ Routes: [route("a.example", instances(25))] }, slots)).toEqual({ "a.example": 48 });
  expect(slotsFor({ Routes: [route("c.example", instances(5000))] }, slots)).toEqual({ "c.example": 192 });
});

test("a bad domain or address is left out, and the others are served", () => {
  const bad = ["{env.HOME}", "unix//run/docker.sock", "example.com", "fe80::1%{x}"].map((Address) => ({
    Address,
    Port: 1,
  }));
  const good = [{ Address: "2001:db8::1", Port: 80 }, ...instances(1)];
  const Routes = [
    route("../../x"),
    route("{env.A}.example"),
    route("a.example", [...bad, { ...good[0]!, Port: 0 }, ...good]),
  ];
  const files = servedFiles({ Routes }, certificatesOf("../../x", "a.example"), slotsFor({ Routes }, {}), 1);
  expect(Object.fromEntries(files)).toEqual({
    thumbprint: "thumbprint",
    "instances/a.example": Array(12).fill("10.0.0.1:1 [2001:db8::1]:80").join(" "),
    "certificates/a.example": "chain\nkey",
  });
});

test("a domain that no job names any more has neither instances nor a certificate", () => {
  const files = servedFiles({ Routes: [] }, certificatesOf("a.example"), { "a.example": 24 }, 0);
  expect(Object.fromEntries(files)).toEqual({ thumbprint: "thumbprint", "instances/a.example": "" });
});
