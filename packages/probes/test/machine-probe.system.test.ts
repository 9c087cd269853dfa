import { execFileSync } from "node:child_process";

import { expect, test } from "@jest/globals";

import { ROOT } from "../../../test/support/manual/blocks.js";
import { missingPrograms, unlessMissing } from "../../../test/support/prerequisite.js";

const missing = process.getuid() === 0 ? missingPrograms("unshare", "ip", "iptables") : "it needs root";

unlessMissing(missing).describe("a probe that ends before the kernel repeats a packet", () => {
  test.each([
    ["the first packet", "-m statistic --mode nth --every 100 --packet 0", "true"],
    ["every packet", "", "false"],
  ])("loses %s", (_, match, responds) => {
    const script = `ip link set lo up; iptables -A INPUT -p tcp --dport 9 ${match} -j DROP
      "$0" --input-type=module -e 'import { probeMachine } from "@steppe/probes";
        setInterval(() => undefined, 1000);
        process.stdout.write(String(await probeMachine("127.0.0.1", 9, 900)), () => process.exit());'`;
    const args = ["--net", "sh", "-ec", script, process.execPath];
    expect(execFileSync("unshare", args, { cwd: ROOT, encoding: "utf8" })).toBe(responds);
  });
});
