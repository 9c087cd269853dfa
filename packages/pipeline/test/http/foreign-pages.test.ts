import type { IncomingMessage } from "node:http";

import { expect, test } from "@jest/globals";

import { isCrossOriginWrite } from "../../src/server/cross-origin.js";

const ask = (method: string, headers: Record<string, string>, url = "/v1/jobs", localAddress = "127.0.0.1"): boolean =>
  isCrossOriginWrite({ method, url, headers, socket: { localAddress } } as unknown as IncomingMessage);

const host = "127.0.0.1:4646";

test("pages of other sites change nothing, in whichever way browsers say whose they are; tools say nothing", () => {
  expect(ask("POST", { host })).toBe(false);
  expect(ask("POST", { host, origin: `http://${host}` })).toBe(false);
  for (const origin of ["http://evil.example", "http://127.0.0.1:3000", "null"])
    expect([origin, ask("POST", { host, origin })]).toEqual([origin, true]);
  expect(ask("POST", { host, "sec-fetch-site": "cross-site" })).toBe(true);
  expect(ask("POST", { host, origin: "https://steppe.example", "sec-fetch-site": "same-origin" })).toBe(false);
  expect(ask("GET", { host, origin: "http://evil.example" })).toBe(false);
  expect(ask("GET", { host, "sec-fetch-site": "cross-site" }, "/v1/client/gc?node_id=x")).toBe(true);
});

test("a name that leads to this machine makes no page one of its own; a token does", () => {
  const evil = { host: "evil.example:4646", origin: "http://evil.example:4646" };
  expect(ask("POST", evil)).toBe(true);
  expect(ask("POST", evil, "/v1/jobs", "10.0.0.1")).toBe(false);
  expect(ask("POST", { ...evil, "x-nomad-token": "t" })).toBe(false);
  for (const name of ["localhost:4646", "[::1]:4646", "steppe.localhost"])
    expect([name, ask("POST", { host: name, origin: `http://${name}` })]).toEqual([name, false]);
});
