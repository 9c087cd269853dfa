import { execFileSync } from "node:child_process";
import { join } from "node:path";

import { expect } from "@jest/globals";

import { ROOT } from "../../../test/support/manual/blocks.js";
import { missingPrograms, missingRoot, unlessMissing } from "../../../test/support/prerequisite.js";

const { test } = unlessMissing(missingRoot ?? missingPrograms("unshare", "ip", "iptables"));

/** Prints the first port of each of more reservations than there are blocks. */
const RESERVE_EVERY_BLOCK = `
  import { reservePorts } from ${JSON.stringify(join(ROOT, "packages/testing/dist/ports.js"))};
  for (let round = 0; round < 200; round++) {
    const ports = await reservePorts(3);
    console.log(String(ports.first));
    await ports.release();
  }`;

test("a port that the firewall forwards or drops is not reserved, although nothing listens on it", () => {
  const script = `
    ip link set lo up
    iptables -t nat -A OUTPUT -p tcp --dport 13802 -j DNAT --to-destination 127.0.0.1:9
    iptables -A INPUT -p tcp --dport 13851 -j DROP
    exec "$@"`;
  const program = [process.execPath, "--input-type=module", "-e", RESERVE_EVERY_BLOCK];
  const output = execFileSync("unshare", ["--net", "sh", "-ec", script, "sh", ...program], { encoding: "utf8" });
  const given = output.trim().split("\n").map(Number);
  expect(given.filter((first) => first >= 13_750 && first <= 13_900)).toEqual(expect.arrayContaining([13_750, 13_900]));
  expect(given).not.toContain(13_800);
  expect(given).not.toContain(13_850);
});
