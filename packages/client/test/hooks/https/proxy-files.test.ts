import { expect, test } from "@jest/globals";

import { configuredRoutes, FILES, servedFiles } from "../../../src/https/proxy-files.js";

const instances = (count: number) => Array.from({ length: count }, (_, at) => ({ Address: "10.0.0.1", Port: at + 1 }));
const route = (Domain: string, Instances = instances(1)) => ({ Domain, Instances });
const certificatesOf = (...domains: string[]) => ({
  Thumbprint: "thumbprint",
  LoopbackCertificate: "",
  LoopbackKey: "",
  Certificates: domains.map((Domain) => ({ Domain, Chain: "chain\n", PrivateKeyPEM: "key" })),
});

test("only a new route changes the configuration", () => {
  const routes = configuredRoutes({ Routes: [route("a.example"), route("b.example")] }, []);
  expect(configuredRoutes({ Routes: [route("a.example", instances(5000))] }, routes)).toBe(routes);
  const Routes = [{ ...route("a.example"), Paths: [{ Path: "/api", Instances: [] }] }];
  expect(configuredRoutes({ Routes }, routes)).toEqual(["a.example", "a.example/api"]);
});

test("a removed path's requests go to the next shorter one, and none to a dead instance", () => {
  const Routes = [{ ...route("a.example"), Paths: [{ Path: "/api", Instances: instances(3) }] }];
  const removed = ["a.example/api/v1/old", "a.example/apis"];
  const files = servedFiles({ Routes }, certificatesOf(), removed, new Set(["10.0.0.1:2"]));
  expect(removed.map((one) => files.get(FILES.route(one)))).toEqual(["10.0.0.1:1 10.0.0.1:3", "10.0.0.1:1"]);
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
    {
      ...route("a.example", [...bad, { ...good[0]!, Port: 0 }, ...good]),
      Paths: [{ Path: "/{env.A}", Instances: good }],
    },
  ];
  const files = servedFiles(
    { Routes },
    certificatesOf("../../x", "a.example"),
    configuredRoutes({ Routes }, []),
    new Set(),
  );
  expect(Object.fromEntries(files)).toEqual({
    thumbprint: "thumbprint",
    health: "200",
    "routes/a.example": "[2001:db8::1]:80 10.0.0.1:1",
    "certificates/a.example": "chain\nkey",
  });
});

test("a domain that no job names any more has neither instances nor a certificate", () => {
  const files = servedFiles({ Routes: [] }, certificatesOf("a.example"), ["a.example"], new Set());
  expect(Object.fromEntries(files)).toEqual({
    thumbprint: "thumbprint",
    health: "200",
    "routes/a.example": "127.0.5.3:80",
  });
});
