import { writeFileSync } from "node:fs";

import { expect, test } from "@jest/globals";

import { pluginVersions } from "../../src/network/node-networks.js";
import { temporaryDirectory } from "../fixtures.js";

test.each([
  ["v1.5.0\nCNI protocol versions supported: 0.4.0, 1.0.0", "v1.5.0"],
  ["version unknown\nCNI protocol versions supported: 0.4.0, 1.0.0, 1.1.0", "1.1.0"],
  ["version unknown", "0.4.0"],
])("a plugin that prints %j has the version %s", async (about, version) => {
  const file = `${await temporaryDirectory()}/bridge`;
  const script = `#!/bin/sh
    [ "$CNI_COMMAND" != VERSION ] || exec echo '{"cniVersion":"0.4.0","supportedVersions":["0.3.1","0.4.0"]}'
    echo 'CNI bridge plugin ${about}' >&2`;
  writeFileSync(file, script, { mode: 0o755 });
  expect(await pluginVersions([file])).toEqual({ "plugins.cni.version.bridge": version });
});
