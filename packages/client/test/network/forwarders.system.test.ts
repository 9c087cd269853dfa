import { execFileSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";

import { afterAll, expect } from "@jest/globals";

import { missingRoot, unlessMissing } from "../../../../test/support/prerequisite.js";
import { forwardersOf } from "../../src/hooks/network/resolver.js";
import { removeTemporaryDirectories, temporaryDirectory } from "../fixtures.js";

afterAll(removeTemporaryDirectories);

unlessMissing(missingRoot).test(
  "containers use a resolver on the node's loopback, unless they are confined",
  async () => {
    const file = join(await temporaryDirectory(), "resolv.conf");
    writeFileSync(file, "nameserver 127.0.0.1\n");
    // The mounts are this test file's own.
    execFileSync("mount", ["--bind", file, "/etc/resolv.conf"]);
    try {
      expect(await forwardersOf(null, false)).toEqual([{ host: "127.0.0.1", port: 53 }]);
      expect(await forwardersOf(null, true)).toEqual([]);
    } finally {
      execFileSync("umount", ["/etc/resolv.conf"]);
    }
  },
);
