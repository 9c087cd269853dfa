import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdtempSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";

import { beforeAll, expect, test } from "@jest/globals";

import { NOTICES } from "../../../scripts/package/notices.mjs";
import { missingTools } from "../../../scripts/package/processors.mjs";
import { ROOT } from "../../support/manual/blocks.js";
import { missingNotices, RUNTIME } from "../../support/packaging/shipped-notices.js";
import { freePorts } from "../../support/ports.js";
import { missingPrograms, unlessMissing } from "../../support/prerequisite.js";
import { until } from "../../support/until.js";
import { withHostNetwork } from "../../support/downloads.js";

const run = promisify(execFile);
const LIBRARIES = "/usr/aarch64-linux-gnu";
const ELF_MACHINE_ARM64 = 183;
const TIMEOUT_MS = 600_000;

const directory = mkdtempSync(join(tmpdir(), "steppe-arm64-"));
const tree = join(directory, "usr/lib/steppe");
/** Without a heap size Node would execute itself again, which needs QEMU to be registered with the kernel. */
const node = [join(tree, "bin/node"), "--max-old-space-size=1024"];
const steppe = ["-L", LIBRARIES, ...node, join(tree, "lib/node_modules/steppe/dist/steppe.js")];
const missing =
  missingPrograms("qemu-aarch64") ??
  missingTools(["arm64"]) ??
  (existsSync(join(LIBRARIES, "lib/libstdc++.so.6")) ? undefined : "needs libstdc++6-arm64-cross");

unlessMissing(missing).describe("the Debian package for arm64", () => {
  beforeAll(async () => {
    await run(...withHostNetwork(process.execPath, ["scripts/package.mjs", "--arch=arm64"]), { cwd: ROOT });
    await run("sh", ["-c", 'dpkg-deb -x dist-packages/*_arm64.deb "$0"', directory], { cwd: ROOT });
  }, TIMEOUT_MS);

  test("has Node, libatomic, esbuild and two native modules for that processor, and their notices", () => {
    const machines = readdirSync(tree, { recursive: true, withFileTypes: true })
      .filter((entry) => entry.isFile())
      .map((entry) => readFileSync(join(entry.parentPath, entry.name)))
      .filter((content) => content.toString("latin1", 0, 4) === "\x7fELF")
      .map((content) => content.readUInt16LE(18));
    expect(machines.length).toBeGreaterThanOrEqual(5);
    expect([...new Set(machines)]).toEqual([ELF_MACHINE_ARM64]);
    expect(missingNotices(readFileSync(join(directory, "usr/share/doc/steppe", NOTICES), "utf8"), RUNTIME)).toEqual([]);
  });

  test(
    "starts a development agent under QEMU, which stores a variable",
    async () => {
      const http = await freePorts(3);
      const file = join(directory, "agent.json");
      const apis = { consul_api: { enabled: false }, controller_api: { enabled: false } };
      writeFileSync(
        file,
        JSON.stringify({ data_dir: join(directory, "data"), ports: { http, rpc: http + 1, serf: http + 2 }, ...apis }),
      );
      const env = { ...process.env, NOMAD_ADDR: `http://127.0.0.1:${http}` };
      const call = async (...args: string[]): Promise<string> =>
        (await run("qemu-aarch64", [...steppe, ...args], { env })).stdout;
      const agent = spawn("qemu-aarch64", [...steppe, "agent", "-dev", "-config", file], { env, stdio: "inherit" });
      const exited = once(agent, "exit");
      try {
        await until(
          async () => {
            if (agent.exitCode !== null || agent.signalCode !== null) throw new Error("the agent has exited");
            return (await (await fetch(`${env.NOMAD_ADDR}/v1/nodes`)).text()).includes('"Status":"ready"');
          },
          "a ready node",
          TIMEOUT_MS / 2,
        );
        expect(await call("node", "status", "-self", "-verbose")).toMatch(/^cpu\.arch += arm64$/m);
        await call("var", "put", "greeting", "text=hello");
        expect((await call("var", "get", "-item=text", "greeting")).trim()).toBe("hello");
      } finally {
        agent.kill();
        await exited;
      }
    },
    TIMEOUT_MS,
  );
});
