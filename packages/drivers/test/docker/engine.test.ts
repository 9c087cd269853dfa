import { afterEach, expect, test } from "@jest/globals";

import { Engine } from "../../src/engine/engine.js";
import { closeStandIns, startStandIn } from "./engine-stand-in.js";

afterEach(closeStandIns);

test.each([
  ["29, which refuses what is below 1.44", "1.44", "1.52"],
  ["20.10, which speaks 1.41 at most", "1.12", "1.41"],
  ["to come, which refuses all that is known today", "1.60", "1.70"],
])("an engine %s is spoken to in a version that it takes", async (_name, oldest, newest) => {
  const endpoint = await startStandIn((_request, response) => response.end('{"Id": "x"}'), { oldest, newest });
  expect(await new Engine(endpoint).json({ path: "/containers/x/json" })).toEqual({ Id: "x" });
});
