import { expect, test } from "@jest/globals";

import { gossipedRegions, unreachedAddresses } from "../../src/membership/regions.js";

const member = (id, region, status = "alive") => ({
  id,
  region,
  status,
  cluster: `of ${region}`,
  httpAddress: `${id}:4646`,
  serfAddress: `${id}:4648`,
});
const self = member("a", "us");
const stored = gossipedRegions([], [self, member("b", "eu"), member("c", "eu")], self);
const after = (...members) =>
  gossipedRegions(stored, members, members[0]).map(
    ({ Name, Servers }) => `${Name} ${Servers.map(({ ID }) => ID).join()}`,
  );

test("a single region has no rows", () => {
  expect(gossipedRegions([], [self, member("b", "us")], self)).toEqual([]);
});

test("a region that is down at a restart stays known, and is contacted", () => {
  expect(gossipedRegions(stored, [self], self)).toEqual(stored);
  expect(unreachedAddresses(stored, [self])).toEqual(["b:4648", "c:4648"]);
  expect(unreachedAddresses(stored, [self, member("b", "eu")])).toEqual([]);
});

test("a region ends when all its servers have left, or have another name for it", () => {
  expect(after(self, member("b", "eu", "left"))).toEqual(["us a", "eu c"]);
  expect(after(self, member("b", "eu", "left"), member("c", "eu", "left"))).toEqual(["us a"]);
  expect(after(self, member("b", "ap"), member("c", "ap"))).toEqual(["us a", "ap b,c"]);
  expect(after(member("a", "west"))).toEqual(["eu b,c", "west a"]);
});
