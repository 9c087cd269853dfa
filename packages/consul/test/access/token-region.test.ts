import { expect, test } from "@jest/globals";
import type { ServerContext } from "@steppe/server-context";
import { makeRequest } from "@steppe/pipeline";
import { StateStore } from "@steppe/state";

import { TokenRegion } from "../../src/access/token-region.js";

const context = {
  acl: { authoritativeRegion: "eu" },
  config: { region: "us" },
  state: new StateStore(),
} as unknown as ServerContext;

test.each([
  ["as it is", Buffer.from('{"Local": true}')],
  ["with a byte-order mark", Buffer.from('\uFEFF{"Local": true}')],
  ["in UTF-16", Buffer.from('\uFEFF{"Local": true}', "utf16le")],
])("a local token stays in its region when its body comes %s", async (_name, body) => {
  const home = new TokenRegion(context);
  const request = makeRequest({ method: "PUT", url: "/v1/acl/token", body });
  expect((await home.resolve("createConsulToken", {}, request)).region).toBeUndefined();
  const everywhere = makeRequest({ method: "PUT", url: "/v1/acl/token", body: Buffer.from("{}") });
  expect((await home.resolve("createConsulToken", {}, everywhere)).region).toBe("eu");
});

test("a global token that only this region keeps is deleted here", async () => {
  const get = (table) => (table === "meta" ? { Value: { Kept: { tokens: ["kept"] } } } : { Global: true });
  const home = new TokenRegion({ ...context, state: { get, scan: () => [] } } as never);
  const regionOf = async (accessor) =>
    (await home.resolve("deleteConsulToken", { accessor }, makeRequest({ method: "DELETE", url: "/" }))).region;
  expect([await regionOf("kept"), await regionOf("copied")]).toEqual([undefined, "eu"]);
});
