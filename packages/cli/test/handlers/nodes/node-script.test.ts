import { spawnSync } from "node:child_process";
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";

import { expect, test } from "@jest/globals";

import { answeredCall } from "../../answered-call.js";

const RESPONSE = { ServerRegion: "global", ServerDC: "dc1", Members: [], JWT: "introduction" };

/** Runs the script of `node add` on a machine with these files. Its directories are `etc` and `data`. */
async function runScript(files: Record<string, string>) {
  const root = mkdtempSync(join(tmpdir(), "steppe-node-script-"));
  for (const [name, text] of Object.entries(files)) {
    mkdirSync(dirname(join(root, name)), { recursive: true });
    writeFileSync(join(root, name), text);
  }
  const { out: script } = await answeredCall(
    (_request, response) => response.setHeader("content-type", "application/json").end(JSON.stringify(RESPONSE)),
    ["node", "add", `-config-dir=${root}/etc`, `-data-dir=${root}/data`, "edge"],
  );
  const { status, stderr } = spawnSync("sh", ["-s"], { input: script, encoding: "utf8" });
  const names = readdirSync(root, { recursive: true, encoding: "utf8" });
  const left = names.filter((name) => statSync(join(root, name)).isFile());
  return {
    status,
    stderr: stderr.replaceAll(`${root}/`, ""),
    files: Object.fromEntries(left.map((name) => [name, readFileSync(join(root, name), "utf8")])),
  };
}

test.each([
  ["data/raft/CURRENT", "", "data has Raft data"],
  ["etc/steppe.hcl", 'data_dir = "/srv"\n\nserver {\n  enabled = true\n}\n', "etc/steppe.hcl has a server block"],
  ["etc/agent.hcl", "  server{ enabled = true }", "etc/agent.hcl has a server block"],
  ["etc/my server.hcl", '"server" = {\r\n  enabled = true\r\n}\r\n', "etc/my server.hcl has a server block"],
  ["etc/a.json", '{"name":"a","server":{"enabled":true}}', "etc/a.json has a server block"],
  ["etc/b.json", '{\n  "server":\n  [{ "enabled": true }]\n}', "etc/b.json has a server block"],
])("the script refuses a server by its %s, changes nothing, and names the way out", async (file, text, reason) => {
  const { status, stderr, files } = await runScript({ [file]: text });
  expect(status).toBe(1);
  expect(stderr).toContain(`This machine is a server: ${reason}. Nothing was changed.`);
  expect(stderr).toContain("docs/operating/cluster.md");
  expect(files).toEqual({ [file]: text });
});

test.each([
  ["an empty machine", {}],
  [
    "a node that has run before",
    {
      "data/client/client-id": "id",
      "etc/steppe.hcl": '# server {\nclient {\n  server_join {\n  }\n  meta {\n    server = "web"\n  }\n}\n',
      "etc/meta.json": '{ "client": { "servers": ["10.0.0.1"], "meta": { "server": "web" } } }',
      "etc/steppe.hcl.old": "server {\n}\n",
    },
  ],
])("the script configures %s, and keeps its files", async (_name, before) => {
  const { status, stderr, files } = await runScript(before);
  expect({ status, stderr }).toEqual({ status: 0, stderr: "" });
  expect(files).toEqual({ ...before, "etc/agent.hcl": expect.stringContaining('intro_token = "introduction"') });
});
