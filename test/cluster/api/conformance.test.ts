import { execFile } from "node:child_process";
import { existsSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";

import { afterAll, expect } from "@jest/globals";

import { Processes } from "../../support/processes/processes.js";
import { jsonOf, until } from "../../support/until.js";
import { withShared } from "../../support/prerequisite.js";

const here = (path: string): string => fileURLToPath(new URL(path, import.meta.url));
const recorder = here("../../../../shared/conformance/record.mjs");
const golden = here("../../../../shared/golden");
const directory = mkdtempSync(join(tmpdir(), "steppe-conformance-"));
const agents: Processes[] = [];

interface Comparison {
  readonly name: string;
  readonly diffs: readonly string[];
}

/** A row of the page's table: of which recorded requests it speaks, and which differences it explains (`*` is any text). */
interface Explanation {
  readonly names: ReadonlySet<string>;
  readonly patterns: readonly RegExp[];
}

/** The table of differences.md: what is not in it is a fault. */
function explanations(): Explanation[] {
  const rows = readFileSync(here("../../support/specification/differences.md"), "utf8")
    .split("\n")
    .filter((line) => line.startsWith("| `"));
  return rows.map((row) => {
    const [, names = "", differences = ""] = row.split(/(?<!\\)\|/);
    return { names: new Set(codes(names)), patterns: codes(differences).map(pattern) };
  });
}

const codes = (cell: string): string[] => [...cell.matchAll(/`([^`]+)`/g)].map((match) => match[1] ?? "");
const pattern = (text: string): RegExp =>
  new RegExp(`^${text.replace(/[.+?^${}()|[\]\\]/g, "\\$&").replaceAll("*", "[^]*")}$`);

async function freshAgent(config: object): Promise<Processes> {
  const agent = await Processes.layOut([{ name: "one", region: "global", role: "server", config }]);
  agents.push(agent);
  agent.startAll();
  await agent.waitForLeader("global");
  await until(async () => {
    const nodes = await fetch(`http://${agent.agent("one").http}/v1/nodes`);
    return nodes.status === 403 || (await jsonOf<{ Status: string }[]>(nodes)).some(({ Status }) => Status === "ready");
  }, "a ready node");
  return agent;
}

afterAll(async () => {
  await Promise.all(agents.map((agent) => agent.dispose()));
  rmSync(directory, { recursive: true, force: true });
});

withShared.test(
  "over the recorded requests, every difference is explained in differences.md (needs ../shared)",
  async () => {
    const options = { "driver.raw_exec.enable": "true", "driver.mock_driver.enable": "true" };
    const client = { enabled: true, network_interface: "lo", options, host_volume: { hv1: { path: directory } } };
    const plugin = [{ raw_exec: { config: { enabled: true } } }];
    const open = await freshAgent({ client, plugin });
    const closed = await freshAgent({ client, plugin, acl: { enabled: true } });
    const address = (agent: Processes): string => `http://${agent.agent("one").http}`;
    const file = join(directory, "differences.json");
    await promisify(execFile)(
      process.execPath,
      [recorder, "compare", "--quiet", "--golden", golden, "--json", file].concat(
        ["--addr", address(open)],
        ["--acl-addr", address(closed)],
      ),
      { timeout: 500_000, maxBuffer: 16 * 1024 * 1024 },
    ).catch((error: unknown) => {
      // It exits with 1 where there are differences; whether these are meant is judged here.
      if (!existsSync(file)) throw error;
    });
    const compared = JSON.parse(readFileSync(file, "utf8")) as Comparison[];
    expect(compared.length).toBeGreaterThan(370);
    const table = explanations();
    const unexplained = compared.flatMap(({ name, diffs }) =>
      diffs
        .filter(
          (diff) => !table.some(({ names, patterns }) => names.has(name) && patterns.some((one) => one.test(diff))),
        )
        .map((diff) => `${name}: ${diff}`),
    );
    expect(unexplained).toEqual([]);
    const different = new Set(compared.filter(({ diffs }) => diffs.length > 0).map(({ name }) => name));
    const gone = table.flatMap(({ names }) => [...names]).filter((name) => !different.has(name));
    expect(gone).toEqual([]);
  },
);
