import { expect, test } from "@jest/globals";

import { redisFilesOf } from "../src/translation/redis-files.js";

const LOG = "appendonlydir/appendonly.aof";

test.each([
  [["redis-server"], [], "dump.rdb", ["dump.rdb"]],
  [["--appendonly", "yes"], [], LOG, [LOG, "dump.rdb"]],
  [["redis-server", "--appendonly yes", "--save", ""], [], LOG, [LOG]],
  [["redis-server", "--save", "", "--port", "1"], ["save 60 1"], "dump.rdb", []],
  [["redis-server", "/r.conf"], ['save ""', "# appendonly yes"], "dump.rdb", []],
  [["--appendonly", "no"], ["APPENDONLY yes", ' dbfilename "a.rdb"'], "a.rdb", ["a.rdb"]],
])("with %j and %j, Redis loads %s and writes %j", (words, lines, loads, writes) => {
  expect(redisFilesOf(words, lines)).toEqual({ loads, writes });
});
