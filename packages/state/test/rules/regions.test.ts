import { expect, test } from "@jest/globals";
import * as fc from "fast-check";

import { mergedRegions, newRegion, promotedRegion, removedRegion } from "../../src/rules/regions.js";

const NAMES = ["ap", "eu", "us"];
const block = (at) => ({ AccessorID: `t${at}`, CreateTime: "", BlockTimeMs: at });

/** Three federated regions, of which us is authoritative. */
function federation(fields = {}) {
  const row = (name) => ({
    ...newRegion(name),
    ClusterID: name,
    Roots: name,
    Generation: 1,
    Epoch: +(name === "us"),
    ...fields,
  });
  const tables = Object.fromEntries(NAMES.map((name) => [name, NAMES.map(row)]));
  const change = (own, name, edit) => (tables[own] = tables[own].map((one) => (one.Name === name ? edit(one) : one)));
  return {
    tables,
    change,
    read: (own, sender) => (tables[own] = mergedRegions(tables[own], tables[sender], { own, sender })),
    promote: (own) => change(own, own, (one) => ({ ...one, Epoch: promotedRegion(tables[own]).Epoch + 1 })),
    row: (own, name) => tables[own].find(({ Name }) => Name === name),
  };
}

test("after any promotions, blocks and rotations in any partitions, one round of reads makes all tables equal", async () => {
  const name = fc.constantFrom(...NAMES);
  await fc.assert(
    fc.property(fc.array(fc.tuple(fc.constantFrom("read", "promote", "rotate", "block"), name, name)), (steps) => {
      const { tables, change, read, promote, row } = federation();
      for (const [step, own, other] of steps) {
        if (step === "read" && own !== other) read(own, other);
        if (step === "promote") promote(own);
        if (step === "block")
          change(own, own, (one) => ({
            ...one,
            BlockedTokens: [...one.BlockedTokens, block(one.BlockedTokens.length)],
          }));
        if (step === "rotate") change(own, own, (one) => ({ ...one, Roots: `${one.Roots}+` }));
      }
      const asEachKnowsItself = NAMES.map((own) => row(own, own));
      for (const own of NAMES) for (const sender of NAMES) if (own !== sender) read(own, sender);
      for (const own of NAMES) expect(tables[own]).toEqual(asEachKnowsItself);
    }),
  );
});

test("a removal spreads, and only a new admission undoes it", () => {
  const { change, read, row } = federation();
  change("us", "eu", removedRegion);
  read("us", "ap");
  read("us", "eu");
  read("ap", "us");
  expect([row("us", "eu").Removed, row("ap", "eu").Removed]).toEqual([true, true]);
  change("us", "eu", () => ({ ...row("eu", "eu"), Generation: 2 }));
  for (const own of ["ap", "eu"]) read(own, "us");
  for (const own of NAMES) expect(row(own, "eu")).toMatchObject({ Removed: false, Generation: 2 });
});

test("an old authority cannot remove its successor from a third region", () => {
  const { tables, change, read, promote } = federation();
  promote("eu");
  read("ap", "eu");
  change("us", "eu", removedRegion);
  read("ap", "us");
  expect(promotedRegion(tables.ap).Name).toBe("eu");
});

test("regions that their configuration connects take promotions from each other, but no roots and no regions", () => {
  const { tables, change, read, promote } = federation({ Roots: "", Generation: 0 });
  promote("eu");
  change("eu", "eu", (one) => ({ ...one, Roots: "new", Generation: 5 }));
  tables.eu.push({ ...newRegion("other"), Roots: "other", Generation: 1 });
  read("us", "eu");
  expect(tables.us.map(({ Roots }) => Roots)).toEqual(["", "", ""]);
  expect(promotedRegion(tables.us).Name).toBe("eu");
});

test("a region's last 1,000 blocks outlast the loss of its table and its removal, and spread through a third", () => {
  const { change, read, row } = federation();
  const blocks = Array.from({ length: 1001 }, (_, at) => block(at));
  change("us", "us", (one) => ({ ...one, BlockedTokens: blocks.slice(0, 1000) }));
  read("eu", "us");
  change("us", "us", (one) => ({ ...one, Generation: 2, BlockedTokens: blocks.slice(1000) }));
  read("eu", "us");
  read("us", "eu");
  change("eu", "us", removedRegion);
  read("ap", "eu");
  for (const own of NAMES) expect(row(own, "us").BlockedTokens).toEqual(blocks.slice(1));
});
