import { expect, test } from "@jest/globals";
import * as fc from "fast-check";

import { PendingMap } from "../src/pending-map.js";

test("behaves like a Map", async () => {
  const step = fc.tuple(fc.constantFrom("set", "set", "delete", "clear"), fc.nat(5), fc.string());
  await fc.assert(
    fc.property(fc.array(step), (steps) => {
      const [pending, model] = [new PendingMap<string>(), new Map<number, string>()];
      for (const [operation, id, value] of steps) {
        if (operation === "set") for (const map of [pending, model]) map.set(id, value);
        else if (operation === "delete") expect(pending.delete(id)).toBe(model.delete(id));
        else for (const map of [pending, model]) map.clear();
        const seen = (map: typeof pending | typeof model) => [map.size, map.has(id), map.get(id), [...map.values()]];
        expect(seen(pending)).toEqual(seen(model));
      }
    }),
  );
});
