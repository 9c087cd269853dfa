import { expect, test } from "@jest/globals";
import * as fc from "fast-check";

import { layOut } from "../src/pages/mesh/graph-layout.js";

const NAMES = [..."abcdefg"];

test("in any graph, no two services or passing edges share a place, and each edge joins its two ends", async () => {
  const edge = fc.record({ Source: fc.constantFrom(...NAMES), Destination: fc.constantFrom(...NAMES) });
  const property = fc.property(fc.array(edge, { maxLength: 15 }), (edges) => {
    const { places, routes, rows } = layOut(NAMES, edges);
    const all = [...places.values(), ...routes.flatMap((route) => route.places.slice(1, -1))];
    expect(new Set(all.map(({ column, row }) => `${column} ${row}`)).size).toBe(all.length);
    expect(all.every(({ row }) => row >= 0 && row <= rows - 1)).toBe(true);
    expect(routes.map((route) => route.edge)).toEqual(edges.filter((one) => one.Source !== one.Destination));
    for (const {
      edge: { Source, Destination },
      places: route,
      isReversed,
    } of routes) {
      const [first, last] = isReversed ? [Destination, Source] : [Source, Destination];
      expect([route[0] === places.get(first), route.at(-1) === places.get(last)]).toEqual([true, true]);
      expect(route.map(({ column }) => column - route[0].column)).toEqual([...route.keys()]);
    }
  });
  await fc.assert(property);
});

test("without a cycle, every call points right", () => {
  const edges = ["cb", "ba", "ca", "da"].map(([Source, Destination]) => ({ Source, Destination }));
  const { places, routes } = layOut([..."abcd"], edges);
  expect([..."abcd"].map((name) => places.get(name)?.column)).toEqual([2, 1, 0, 0]);
  expect(routes.filter(({ isReversed }) => isReversed)).toEqual([]);
});
