import { expect, test } from "@jest/globals";
import * as fc from "fast-check";

import { pathComponent } from "../../../src/hooks/csi/paths.js";

const id = fc.string({ unit: fc.constantFrom(..."./%:,\0a2f[é"), maxLength: 6 });

test("any ID becomes one component of a path, which no other ID has", async () => {
  await fc.assert(
    fc.property(id, (text) => {
      const component = pathComponent(text);
      expect(component).toMatch(/^[^./:,\0][^/:,\0]*$/);
      expect(component === "%" ? "" : decodeURIComponent(component)).toBe(text);
    }),
  );
  expect(pathComponent("disk[0]")).toBe("disk[0]");
});
