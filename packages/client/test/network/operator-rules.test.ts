import { expect, test } from "@jest/globals";

import { withEmptySets } from "../../src/network/operator-rules.js";

test.each([
  ["-i eth0 -m set --match-set office src -j RETURN", []],
  ["-i eth0 -m set ! --match-set office src -j DROP", ["-i eth0 -j DROP"]],
  ["-m set ! --match-set office src,dst -j DROP", ["-j DROP"]],
  ["-m set ! --match-set office src -m set --match-set banned src -j DROP", []],
  ["-i eth0 -j DROP", ["-i eth0 -j DROP"]],
])("a destroyed set counts as empty in %s", (rule, expected) => {
  expect(withEmptySets(rule)).toEqual(expected);
});
