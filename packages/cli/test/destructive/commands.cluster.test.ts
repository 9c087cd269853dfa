// Tags: guard
import { existsSync, mkdtempSync, readFileSync, writeFileSync } from "node:fs";
import { resolve } from "node:path";
import { PassThrough } from "node:stream";
import { gzipSync } from "node:zlib";

import { afterAll, afterEach, beforeAll, describe, expect, jest, test } from "@jest/globals";
import { isUUID } from "@steppe/shared";

import { FAKE_NODE, withFakeNode } from "../../../../test/support/csi/fake-node.js";
import { commands } from "../../src/table.js";
import { Caller, type Stage, withServer } from "../flags/caller.js";
import { startStage, stopStage } from "../flags/stage.js";
import type { Shown } from "../transcript.js";
import { csiVolume, hostVolume, newName, registerJob } from "./objects.js";
import { claimedCSIVolume, HARMLESS, NAMESPACED_UUIDS, RUNNING, TARGETS, WITHOUT_PREFIXES } from "./targets.js";

const steppe = new Caller();
let stage: Stage;

beforeAll(async () => {
  stage = await startStage(steppe);
  await steppe.ok("namespace apply team");
});

afterEach(async () => {
  await steppe.ok("operator scheduler set-config -pause-eval-broker=false");
  await steppe.ok("node drain -disable node-2");
});

afterAll(() => stopStage(stage));

/** The requests of the last command that could change something. */
const writes = (): string[] => steppe.requests.split("\n").filter((line) => /^(PUT|POST|DELETE) /.test(line));

async function expectRefusal(line: string, message: string | RegExp): Promise<void> {
  await steppe.fails(line, message);
  expect({ line, writes: writes() }).toEqual({ line, writes: [] });
}

function inNamespace(name: string): Caller {
  const caller = new Caller();
  caller.run = (line) => steppe.run(`${line} -namespace=${name}`);
  return caller;
}

/** Runs a command with this input: on a terminal, or else from a pipe. */
async function withInput(input: string, line: string, isTTY = true): Promise<Shown> {
  const stdin = Object.assign(new PassThrough(), { isTTY });
  // Without an answer the input ends, so that an unexpected question fails the test at once.
  if (input === "") stdin.end();
  else stdin.write(input);
  const spy = jest.spyOn(process, "stdin", "get").mockReturnValue(stdin as never);
  const outputs = [process.stdout, process.stderr];
  const before = outputs.map((stream) => stream.isTTY);
  for (const stream of outputs) stream.isTTY = isTTY;
  try {
    return await steppe.run(line);
  } finally {
    spy.mockRestore();
    outputs.forEach((stream, index) => (stream.isTTY = before[index]));
  }
}

test("every command that changes a named object is in a list of targets.ts", () => {
  const reads =
    /(^| )(status|list|info|inspect|init|get|read|history|why|logs|runs|timeline|fs|checks|allocs|deployments|nodes|jobs|state|check|scaling-events)$/;
  const namesObject = commands.filter(
    ({ arguments: words = "", flags = {} }) =>
      words.split(" ").some((word) => word !== "" && !/^\[?FILE/.test(word)) ||
      Object.keys(flags).some((flag) => /^(job|alloc|node|volume|id|.*-id)$/.test(flag)),
  );
  // A new command that deletes, stops or overwrites finds its object with handlers/target.ts, and joins TARGETS.
  expect(new Set(namesObject.map(({ name }) => name).filter((name) => !reads.test(name)))).toEqual(
    new Set([...Object.keys(TARGETS), ...Object.keys(RUNNING), ...WITHOUT_PREFIXES, ...HARMLESS]),
  );
});

describe.each(Object.entries(TARGETS))("%s", (command, makeTarget) => {
  const withPlugin = (steps: () => Promise<void>): Promise<void> =>
    command === "volume detach" ? withFakeNode(stage.cluster, steps) : steps();
  const lineOf = (rest: string, given: string): string =>
    `${command} ${rest.replace(/(\S*)@/, (_, flag) => `'${flag}${given}'`)}`;
  const prefixOf = (id: string): string => (isUUID(id) ? id.slice(0, 7) : id.slice(0, -1));

  async function expectAction(line: string, refusal: string | undefined): Promise<void> {
    await (refusal === undefined ? steppe.ok(line) : steppe.fails(line, refusal));
    expect(writes()).not.toEqual([]);
  }

  test("acts on a prefix only after a confirmation, and never on an empty argument", () =>
    withPlugin(async () => {
      const { id, rest, refusal } = await makeTarget(stage);
      const line = lineOf(rest, prefixOf(id));
      await expectRefusal(line, new RegExp(`only a prefix of .*"${id}".* ${isUUID(id) ? "add -yes" : "whole ID"}`));
      await expectRefusal(`${lineOf(rest, "")} -yes`, /is empty|no .* found|matched several/);
      const declined = await withInput("n\n", line);
      expect([declined.code, declined.err, writes()]).toEqual([1, expect.stringContaining("[y/N]"), []]);
      if (!isUUID(id)) {
        await expectRefusal(`${line} -yes`, "give its whole ID");
        expect([(await withInput("y\n", `${line} -yes`)).code, writes()]).toEqual([1, []]);
      }
      await expectAction(`${isUUID(id) ? line : lineOf(rest, id)} -yes`, refusal);
      expect(steppe.requests).toContain(id);
    }));

  test("acts without a terminal on the ID that tables print", () =>
    withPlugin(async () => {
      const { id, rest, refusal } = await makeTarget(stage);
      await expectAction(lineOf(rest, isUUID(id) ? id.slice(0, 8) : id), refusal);
    }));
});

describe.each(NAMESPACED_UUIDS)("%s, for an object of another namespace,", (command) => {
  const deletesData = command.startsWith("volume");

  test(`takes the ID that tables print ${deletesData ? "only with that namespace" : "with a warning"}`, async () => {
    const { id, rest } = await TARGETS[command]({ ...stage, namespace: "team", steppe: inNamespace("team") });
    const line = `${command} -yes ${rest.replace("@", id.slice(0, 8))}`;
    await expectRefusal(`${line} -namespace=default`, deletesData ? "add -namespace=team" : "found");
    if (deletesData) {
      await expectRefusal(line, "add -namespace=team");
      await steppe.ok(`${line} -namespace=team`);
    } else expect(await steppe.run(line)).toMatchObject({ code: 0, err: expect.stringContaining('namespace "team"') });
    expect(writes()).toEqual([expect.stringContaining(id)]);
  });
});

describe("a job's prefix", () => {
  const isStopped = async (id: string): Promise<boolean> => (await steppe.json(`job inspect ${id}`)).Job.Stop;

  test("is confirmed by an answer on a terminal, and not by one in a pipe", async () => {
    await registerJob(stage, { id: "shop-prod" });
    expect((await withInput("y\n", "job stop -detach shop", false)).code).toBe(1);
    expect(await isStopped("shop-prod")).toBe(false);
    expect((await withInput("y\n", "job stop -detach shop")).code).toBe(0);
    expect(await isStopped("shop-prod")).toBe(true);
  });

  test.each(Object.entries(RUNNING))(
    "is refused by %s in a script, and questioned on a terminal",
    async (name, rest) => {
      const id = await registerJob(stage);
      const line = `${name} ${rest.replace("@", id.slice(0, -1))}`;
      await expectRefusal(line, new RegExp(`only a prefix of .*"${id}".* whole ID`));
      const declined = await withInput("n\n", line);
      expect([declined.code, declined.err, writes()]).toEqual([1, expect.stringContaining("[y/N]"), []]);
    },
  );

  test("is not what an ID becomes by being given twice", async () => {
    for (const id of ["cart", "cart-prod"]) await registerJob(stage, { id });
    await steppe.ok("job stop -yes -purge -detach cart cart");
    expect(await isStopped("cart-prod")).toBe(false);
  });

  test("loses to the ID of a job in another namespace", async () => {
    await registerJob(stage, { id: "mail", namespace: "team" });
    await registerJob(stage, { id: "mail-prod" });
    await expectRefusal("job stop -yes mail", "add -namespace=team");
  });

  test("is never empty, even if the namespace has only one job", async () => {
    await steppe.ok("namespace apply single");
    await registerJob(stage, { namespace: "single" });
    await expectRefusal("job stop -yes -namespace=single ''", "is empty");
  });
});

describe("a host volume", () => {
  test.each([2, 8])(
    "is deleted by its name, although that is the first %i characters of another's ID",
    async (length) => {
      const other = await hostVolume(stage, "create", { name: newName("uploads") });
      const name = other.id.slice(0, length);
      const named = await hostVolume(stage, "create", { name });
      await steppe.template(`volume status ${name}`, "ID", named.id);
      await steppe.shows(`volume delete ${name}`, named.id);
      expect([existsSync(named.file), existsSync(other.file)]).toEqual([false, true]);
    },
  );

  test.each(["data[0]", 'a "b" \\c', "größe"])("is found by the name %s", async (name) => {
    const { id } = await hostVolume(stage, "create", { name });
    await steppe.shows(`volume delete '${name}'`, id);
  });

  test("is kept if another node has a volume of its name", async () => {
    const first = await hostVolume(stage, "create", { name: "twice" });
    const second = await hostVolume(stage, "create", { name: "twice" });
    for (const { id, node } of [first, second])
      await expectRefusal("volume delete -yes twice", `${id}  twice in default on node ${node.slice(0, 8)}`);
  });

  test("has its name only in its own namespace, and is no prefix in the others", async () => {
    const other = await hostVolume(stage, "create", { name: newName("uploads") });
    const name = other.id.slice(0, 7);
    const theirs = await hostVolume(stage, "create", { name, namespace: "team" });
    await expectRefusal(`volume delete -yes ${name}`, "add -namespace=team");
    const ours = await hostVolume(stage, "create", { name });
    await expectRefusal(`volume delete -namespace=* ${name}`, "several volumes have the name");
    await steppe.shows(`volume delete ${name}`, ours.id);
    await steppe.shows(`volume delete -namespace=* ${name}`, theirs.id);
    expect(existsSync(other.file)).toBe(true);
  });

  test("is deleted by its short ID with a token for its namespace only", async () => {
    const { id } = await hostVolume(stage, "create", { name: newName("volume"), namespace: "team" });
    writeFileSync("team.hcl", 'namespace "team" { capabilities = ["host-volume-write"] }');
    await steppe.ok("acl policy apply team team.hcl");
    const { SecretID } = await steppe.json("acl token create -policy=team");
    await expectRefusal(`volume delete -token=${SecretID} ${id.slice(0, 8)}`, "add -namespace=team");
    await steppe.shows(`volume delete -token=${SecretID} -namespace=team ${id.slice(0, 8)}`, id);
  });

  test("is deleted by its whole ID, unless another namespace was chosen", async () => {
    const { id, file } = await hostVolume(stage, "create", { name: newName("volume"), namespace: "team" });
    for (const verb of ["delete", "deregister"])
      await expectRefusal(`volume ${verb} -namespace=default ${id}`, "add -namespace=team");
    const shown = await steppe.run(`volume delete ${id}`);
    expect([shown.code, shown.err, existsSync(file)]).toEqual([0, expect.stringContaining('namespace "team"'), false]);
  });

  test("that was created is deregistered only after it has been registered, and keeps its files", async () => {
    const name = newName("orders");
    const { id, node, path, file } = await hostVolume(stage, "create", { name });
    await expectRefusal(`volume deregister -force -yes ${id}`, `steppe volume delete ${id}`);
    writeFileSync("keep.json", JSON.stringify({ type: "host", name, node_id: node, host_path: path }));
    await steppe.ok(`volume register -id=${id} keep.json`);
    await steppe.shows(`volume deregister ${name}`, `Its files stay in ${path}`);
    await steppe.fails(`volume status ${id}`, "not found");
    expect(readFileSync(file, "utf8")).toBe("rows");
  });

  test.each(["", "mkdir"])('that was registered with the plugin "%s" keeps its files', async (plugin_id) => {
    const { ID: node_id } = await steppe.json("node status node-1");
    const fields = { name: newName("volume"), node_id, plugin_id, host_path: resolve(mkdtempSync("files-")) };
    const { id, file } = await hostVolume(stage, "register", fields);
    await steppe.shows(`volume deregister ${id}`, "Successfully deregistered");
    expect(existsSync(file)).toBe(true);
  });

  test("is not deleted while it is unknown whether a CSI volume has that ID", () =>
    withServer(
      (request, response) => {
        if (request.url?.includes("type=csi")) response.writeHead(500).end("No cluster leader");
        else response.end(JSON.stringify([{ ID: FAKE_NODE, Name: "data", Namespace: "default" }]));
      },
      (address) => expectRefusal(`volume delete -address=${address} data`, "No cluster leader"),
    ));
});

describe("a CSI volume", () => {
  test("is deleted only with -type if a host volume has its ID as a name", () =>
    withFakeNode(stage.cluster, async () => {
      const { file } = await hostVolume(stage, "create", { name: "both" });
      await csiVolume(stage, "both");
      await expectRefusal("volume delete both", "add -type=csi or -type=host");
      expect(await steppe.run("volume status both")).toMatchObject({
        code: 0,
        err: expect.stringMatching("-type=host"),
      });
      await steppe.sends("volume deregister both", /DELETE \S*volume\/csi\/both/);
      await csiVolume(stage, "both");
      await steppe.ok("volume delete -type=csi both");
      expect(existsSync(file)).toBe(true);
    }));

  test("is shown by its name, which is never taken for a prefix, and deleted only by its ID", () =>
    withFakeNode(stage.cluster, async () => {
      const name = (await hostVolume(stage, "create", { name: newName("uploads") })).id.slice(0, 7);
      await csiVolume(stage, "named", name);
      await steppe.template(`volume status ${name}`, "ID", "named");
      await expectRefusal(`volume delete -yes ${name}`, /give its ID:\s+named/);
    }));

  test("is not detached from its only node by an empty argument", () =>
    withFakeNode(stage.cluster, async () => {
      await expectRefusal(`volume detach -force -yes ${await claimedCSIVolume(stage)} ''`, "is empty");
    }));
});

describe("a name wins over the prefix of another's ID", () => {
  const [PREFIXED, NAMED] = ["db100000", "11111111"].map((start) => `${start}-1111-4111-8111-111111111111`);
  const nodes = [
    { ID: PREFIXED, Name: "web1", Status: "ready" },
    { ID: NAMED, Name: "db1", Status: "ready" },
  ];
  const respond = ({ url = "" }): unknown => {
    if (url.startsWith("/v1/nodes")) return url.includes("filter=") ? [nodes[1]] : [nodes[0]];
    const Servers = nodes.map(({ ID, Name }) => ({ ID, Node: `${Name}.global` }));
    return { Servers, Claims: [{ NodeID: PREFIXED }] };
  };

  // A real cluster chooses the IDs of its nodes and servers at random.
  test.each(["node drain -enable -detach db1", "volume detach data db1", "operator raft remove-peer -peer-id=db1"])(
    "%s",
    (line) =>
      withServer(
        (request, response) => response.end(JSON.stringify(respond(request))),
        async (address) => {
          await steppe.ok(`${line} -address=${address}`);
          expect(writes()).toEqual([expect.stringContaining(NAMED)]);
        },
      ),
  );
});

describe("arguments that contradict each other or name nothing are refused", () => {
  test.each(["node drain -enable", "node eligibility -disable"])("%s -self with another node", (command) =>
    expectRefusal(`${command} -self -address=${stage.cluster.nodes[1].address} node-1`, "is not this agent's node"),
  );

  test.each([
    [`eval delete -yes -filter 'Status == pending' ${FAKE_NODE}`, "either evaluations or -filter"],
    ["var purge -namespace=* some/path", "name the variable's namespace"],
    ["var purge ''", "is empty"],
    ["service delete web ''", "is empty"],
  ])("%s", (line, message) => expectRefusal(line, message));
});

describe("overwriting", () => {
  const items = async (path: string) => (await steppe.json(`var get ${path}`)).Items;

  test("var put asks on a terminal before it removes items, and warns a script", async () => {
    await steppe.ok("var put app user=me password=secret");
    const declined = await withInput("n\n", "var put app user=you");
    expect([declined.code, declined.err]).toEqual([1, expect.stringContaining("removes password")]);
    expect(await items("app")).toEqual({ user: "me", password: "secret" });
    expect(await withInput("", "var put app user=you password=new")).toMatchObject({ code: 0, err: "" });
    expect((await steppe.run("var put app user=you")).err).toMatch(/^Warning: .* removes password\n$/);
    expect(await withInput("", "var put -yes app other=1")).toMatchObject({ code: 0, err: "" });
    expect(await items("app")).toEqual({ other: "1" });
  });

  test("var put -check-index=0 only creates", async () => {
    await steppe.ok("var put -check-index=0 once a=1");
    await steppe.fails("var put -check-index=0 once a=2", "Check-and-Set conflict");
    expect(await items("once")).toEqual({ a: "1" });
  });

  test("acl auth-method create asks before it replaces a method", async () => {
    writeFileSync("method.json", JSON.stringify({ JWKSURL: "http://127.0.0.1:1/keys" }));
    const create = "acl auth-method create -name=sso -type=JWT -token-locality=local -config=@method.json";
    expect(await withInput("", `${create} -max-token-ttl=1h`)).toMatchObject({ code: 0, err: "" });
    expect([(await withInput("n\n", `${create} -max-token-ttl=2h`)).code, writes()]).toEqual([1, []]);
    expect(await steppe.run(`${create} -max-token-ttl=2h`)).toMatchObject({
      code: 0,
      err: expect.stringContaining('replaces the auth method "sso"'),
    });
  });

  test("a snapshot replaces an empty file or a snapshot, and no other file", async () => {
    await steppe.ok("operator recovery-key create recovery.key");
    writeFileSync("dump.sql.gz", gzipSync("INSERT INTO orders;".repeat(100)));
    for (const path of ["recovery.key", "dump.sql.gz"]) {
      const before = readFileSync(path);
      await steppe.fails(`operator snapshot save ${path}`, "is not a snapshot");
      expect(readFileSync(path).equals(before)).toBe(true);
    }
    writeFileSync("state.snap", "");
    await steppe.ok("operator snapshot save state.snap");
    const first = await steppe.json("operator snapshot inspect state.snap");
    await steppe.ok("namespace apply later");
    await steppe.ok("operator snapshot save state.snap");
    expect((await steppe.json("operator snapshot inspect state.snap")).Index).toBeGreaterThan(first.Index);
  });
});
