// Tags: never-repeat
// What a node can do with its grant: the real restic and stores, the node's relay, and a server's API on two ports.
import { type ChildProcess, spawn } from "node:child_process";
import { createHash } from "node:crypto";
import { once } from "node:events";
import { existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import type { Server } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { PassThrough, Readable } from "node:stream";
import { buffer } from "node:stream/consumers";

import { afterAll, beforeAll, describe, expect, test } from "@jest/globals";
import { createJsonTransport } from "@steppe/api";
import { repositoryForNode } from "@steppe/backup";
import { backupSetOf } from "@steppe/leader";
import { Restic } from "@steppe/linux";
import { closeServer, createHttpServer, listen } from "@steppe/pipeline";
import { systemClock } from "@steppe/shared";
import { jobKey } from "@steppe/state";
import { type BackupSettings, REPOSITORY_HEADERS, type RepositoryAccess } from "@steppe/structs";

import { RepositoryRelay } from "../../../packages/client/src/backup/repository-relay.js";
import { ServerPool } from "../../../packages/client/src/servers/server-pool.js";
import { secretOf, TestServer, uuid } from "../../../packages/nomad/test/handlers/fixture.js";
import { addWorker } from "../../../packages/nomad/test/handlers/scheduling.js";
import { shell } from "../../support/backup/site.js";
import { freePorts } from "../../support/ports.js";
import { missingPrograms, unlessMissing } from "../../support/prerequisite.js";
import { until } from "../../support/until.js";

const SECRET = "secret/of+the%store";
const [NODE, OTHER] = [uuid("a"), uuid("b")];
const STORES = [
  {
    scheme: "s3",
    serve: ["s3", `--auth-key=team,${SECRET}`],
    Environment: { AWS_ACCESS_KEY_ID: "team", AWS_SECRET_ACCESS_KEY: SECRET },
  },
  {
    scheme: "rest",
    serve: ["restic", "--user=team", `--pass=${SECRET}`],
    Environment: { RESTIC_REST_USERNAME: "team", RESTIC_REST_PASSWORD: SECRET },
  },
];

const { signal } = new AbortController();
const hashOf = (content: string | Buffer): string => createHash("sha256").update(content).digest("hex");
const noise = (outputLength: number): Buffer => createHash("shake128", { outputLength }).digest();

unlessMissing(missingPrograms("restic", "rclone")).describe("a node", () => {
  describe.each(STORES)("with a grant for $scheme", ({ scheme, serve, Environment }) => {
    const directory = mkdtempSync(join(tmpdir(), "steppe-store-"));
    const stored = (file: string): string => join(directory, "bucket/a+b", file);
    const server = new TestServer();
    const { logger } = server.context;
    const [listeners, addresses]: [Server[], string[]] = [[], []];
    let store: ChildProcess;
    let access: RepositoryAccess;
    let grant: string;

    /** Ends the grants of the step before. */
    function nextStep(canAdd = true): string {
      const row = backupSetOf(server.state, { Namespace: "default", Name: "shop" });
      const { index } = server.apply("backupUpdate", { sets: [row], volumes: [] });
      const terms = { canAdd, until: { set: jobKey("default", "shop"), index } };
      const given = repositoryForNode(server.context, NODE, access, terms);
      expect(Object.keys(given)).toEqual(["Password", "Grant"]);
      return given.Grant!;
    }

    async function ask(action: string, file: string, { body = "" as string | Buffer, receipt = "", node = NODE } = {}) {
      const headers = { ...secretOf(node), [REPOSITORY_HEADERS.grant]: grant, [REPOSITORY_HEADERS.receipt]: receipt };
      const url = `http://${addresses[1]}/v1/node/${node}/backup-repository?action=${action}&file=${file}`;
      const response = await fetch(url, { method: "PUT", headers, body });
      return { status: response.status, text: await response.text() };
    }
    const statusOf = async (...given: Parameters<typeof ask>) => (await ask(...given)).status;

    beforeAll(async () => {
      const address = `127.0.0.1:${await freePorts()}`;
      mkdirSync(stored(`data/${hashOf("whole").slice(0, 2)}`), { recursive: true });
      // The store caches its directories, so the rest of an upload has to be there at its start.
      writeFileSync(stored(`data/${hashOf("whole").replace(/^../, "$&/$&")}`), "who");
      store = spawn("rclone", ["serve", ...serve, "--config=/dev/null", `--addr=${address}`, directory], {
        stdio: "ignore",
      });
      await until(async () => (await fetch(`http://${address}`)).text(), "the store");
      access = { Location: `${scheme}:http://${address}/bucket/a+b`, Environment, Password: "password" };
      await new Restic(access, { signal }).create();
      await server.makeRootKey();
      const { KeyID } = server.context.keyring.active();
      server.apply("backupSettingsSet", { settings: { KeyID, CreateIndex: 0, ModifyIndex: 0 } as BackupSettings });
      for (const node of [NODE, OTHER]) {
        await addWorker(server, node);
        listeners.push(createHttpServer({ pipeline: server.pipeline, logger }));
        addresses.push(`127.0.0.1:${(await listen(listeners.at(-1)!, "127.0.0.1", 0)).port}`);
      }
      grant = nextStep();
    });

    afterAll(async () => {
      await Promise.all(listeners.map((listener) => closeServer(listener, 0)));
      if (store.kill()) await once(store, "exit");
    });

    test("saves and restores, although its server dies during an upload", async () => {
      const transport = createJsonTransport();
      const [secretId] = Object.values(secretOf(NODE));
      const pool = new ServerPool({
        transport,
        favored: () => [addresses[0]],
        configured: () => addresses,
        secretId,
        logger,
      });
      const relay = new RepositoryRelay({ pool, nodeId: NODE, grant, clock: systemClock });
      listeners[0].on("request", ({ url, socket }) => {
        if (!url?.includes("action=add&file=data")) return;
        void until(() => socket.destroyed || socket.bytesRead > 1e6).then(() =>
          listeners[0].close().closeAllConnections(),
        );
      });
      try {
        const place = await relay.listen();
        expect((await fetch(`${place.Location.slice("rest:".length)}config`)).status).toBe(401);
        const restic = new Restic({ ...place, Password: access.Password }, { signal });
        const [content, output] = [noise(30e6), new PassThrough()];
        const snapshot = await restic.saveStream("file", Readable.from([content]), []);
        const restored = buffer(output);
        await restic.restoreStream(snapshot, "file", output).finally(() => output.end());
        expect(hashOf(await restored)).toBe(hashOf(content));
      } finally {
        relay.close();
        transport.close();
      }
      expect([listeners[0].listening, JSON.parse((await ask("list", "locks")).text)]).toEqual([false, []]);
      expect(await new Restic(access, { signal }).check("1/1")).toBe("");
    });

    test("can neither change nor delete a file, nor leave its repository", async () => {
      const contents = () => shell("find . -type f -exec sha256sum {} + | sort", directory);
      const before = await contents();
      const file = `snapshots/${readdirSync(stored("snapshots"))[0]}`;
      const content = readFileSync(stored(file));
      for (const body of ["", "short", noise(content.length), noise(1e6)])
        expect(await statusOf("add", file, { body })).toBe(400);
      expect(await statusOf("add", file, { body: content })).toBe(200);
      expect(await statusOf("add", `index/${hashOf("x")}`, { body: "y" })).toBe(400);
      for (const [action, name] of [
        ["unlock", file],
        ["delete", file],
        ["add", "config"],
        ["add", `keys/${hashOf("x")}`],
        ["read", "../state/config"],
        ["list", ".."],
      ])
        expect(await statusOf(action, name, { body: "x" })).toBe(403);
      expect(await statusOf("read", "config", { node: OTHER })).toBe(401);
      expect(await contents()).toBe(before);
    });

    test("replaces the rest of an interrupted upload", async () => {
      const [name, body] = [hashOf("whole"), "whole"];
      for (const status of [424, 200]) expect(await statusOf("add", `data/${name}`, { body })).toBe(status);
      expect((await ask("read", `data/${name}`)).text).toBe(body);
    });

    test("removes only its own lock, and can do nothing else after its work", async () => {
      const first = (grant = nextStep());
      const file = `locks/${hashOf("lock")}`;
      const { text: receipt } = await ask("claim", file);
      await ask("add", file, { body: "lock" });
      grant = nextStep(false);
      expect(await statusOf("add", `index/${hashOf("x")}`, { body: "x" })).toBe(403);
      for (const other of [receipt, (await ask("claim", file)).text])
        expect(await statusOf("unlock", file, { receipt: other })).toBe(403);
      grant = first;
      expect([await statusOf("read", "config"), existsSync(stored(file))]).toEqual([403, true]);
      expect([await statusOf("unlock", file, { receipt }), existsSync(stored(file))]).toEqual([200, false]);
    });
  });

  test("cannot have good data deleted in favour of a false copy", async () => {
    const Location = mkdtempSync(join(tmpdir(), "steppe-store-"));
    const restic = new Restic({ Location, Environment: {}, Password: "password" }, { signal });
    const save = () => restic.saveStream("file", Readable.from([noise(1e5)]), []);
    const packs = () => shell("find data -type f -size +50k | sort", Location);
    await restic.create();
    const old = await save();
    // Without the index, restic stores the same blob again.
    await shell("mv index aside; mkdir index", Location);
    await save();
    const both = await packs();
    const [pack] = both.split("\n");
    await shell(`mv aside/* index; cp ${pack} intact; shred --force --size=1000 --exact ${pack}`, Location);
    await expect(restic.forget([old])).rejects.toThrow("finds errors");
    expect(await packs()).toBe(both);
    await shell(`mv -f intact ${pack}`, Location);
    await restic.forget([old]);
    expect((await packs()).split("\n")).toHaveLength(1);
  });
});
