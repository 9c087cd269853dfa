import { readFile, stat, symlink } from "node:fs/promises";
import * as path from "node:path";

import { afterEach, describe, expect, test } from "@jest/globals";

import type { IdentityRequest, IdentitySigner } from "../src/servers/identity-signer.js";
import { identityHook } from "../src/hooks/identity/hook.js";
import { ManualClock } from "../../shared/test/manual-clock.js";
import { preparedTask, removeTemporaryDirectories } from "./fixtures.js";
import { setUpTask } from "./task-setup.js";
import { until } from "../../../test/support/until.js";

const LIFETIME_MS = 3_600_000;
const identity = { Audience: null, ChangeMode: "", ChangeSignal: "", Env: false, File: false, Filepath: "", TTL: 0 };

/** Signs with a number that grows; refuses while `refusing`. */
async function prepare(own: object | null, others: object[] = []) {
  const clock = new ManualClock();
  const signer = {
    count: 0,
    refusing: false,
    sign(request: IdentityRequest) {
      if (signer.refusing) return Promise.reject(new Error("no leader"));
      const Expiration = new Date(clock.nowMs() + LIFETIME_MS).toISOString();
      return Promise.resolve({ ...request, JWT: `${request.IdentityName}-${++signer.count}`, Expiration });
    },
  };
  const fields = {
    Identity: own && { ...identity, Name: "default", ...own },
    Identities: others.map((other) => ({ ...identity, ...other })),
  };
  const user = () => ({ forTask: () => ({ name: "user", needsCredentials: true }) });
  const parts = { clock, signer: signer as unknown as IdentitySigner };
  const { setup, task, directories } = await setUpTask([identityHook, user], fields as never, parts);
  const { changes } = task;
  const identities = {
    get exposed() {
      return setup.needsDirectory;
    },
    get token() {
      return setup.credentials.token;
    },
    get variables() {
      return Object.fromEntries(Object.entries(setup.environment.variables).filter(([name]) => name.includes("TOKEN")));
    },
    acquire: async () => {
      await setup.prepare();
      task.running = true;
      setup.onRunning();
    },
    stop: () => void setup.stop("detached"),
  };
  const read = (file: string): Promise<string> => readFile(path.join(directories.task, file), "utf8").catch(() => "");
  return { identities, clock, directories, changes, signer, read };
}

afterEach(removeTemporaryDirectories);

describe("a task's identities", () => {
  test("reach the task as its job wants them, and nobody else", async () => {
    const others = [
      { Name: "vault", Env: true, File: true },
      { Name: "aws", File: true, Filepath: "local/aws/token" },
    ];
    const { identities, directories, read } = await prepare({ Env: true, File: true }, others);
    expect(identities.exposed).toBe(true);
    await identities.acquire();
    const { NOMAD_TOKEN: own = "", NOMAD_TOKEN_vault: vault = "", ...rest } = identities.variables;
    expect(rest).toEqual({});
    expect([own, vault]).toEqual([expect.stringMatching(/^default-/), expect.stringMatching(/^vault-/)]);
    expect([await read("secrets/nomad_token"), await read("secrets/nomad_vault.jwt")]).toEqual([own, vault]);
    expect(await read("local/aws/token")).toMatch(/^aws-/);
    expect((await stat(path.join(directories.secrets, "nomad_token"))).mode & 0o777).toBe(0o600);
    identities.stop();
  });

  test("a task that asks for none has one for its templates only", async () => {
    const { identities, read } = await prepare({});
    expect(identities.exposed).toBe(false);
    await identities.acquire();
    expect(identities.token).toBe("default-1");
    expect(identities.variables).toEqual({});
    expect(await read("secrets/nomad_token")).toBe("");
    identities.stop();
  });

  test("are renewed well before they expire, also after the servers were away, and the task hears of it", async () => {
    const own = { File: true, ChangeMode: "signal", ChangeSignal: "SIGHUP" };
    const { identities, clock, changes, signer, read } = await prepare(own);
    await identities.acquire();
    signer.refusing = true;
    clock.advance(LIFETIME_MS * 0.65);
    expect(await read("secrets/nomad_token")).toBe("default-1");
    signer.refusing = false;
    await until(async () => {
      clock.advance(1_000);
      return (await read("secrets/nomad_token")) === "default-2";
    }, "its renewal");
    await until(() => (clock.advance(1), changes.length > 0), "the word about it");
    expect(changes).toMatchObject([
      { mode: "signal", signal: "SIGHUP", script: null, reason: 'identity "default" was renewed' },
    ]);
    identities.stop();
    clock.advance(10 * LIFETIME_MS);
    expect(signer.count).toBe(2);
  });

  test("a link that the task has put in a token's way is not followed", async () => {
    const { identities, directories } = await prepare({ File: true, Filepath: "local/link/token" });
    const elsewhere = (await preparedTask()).directories.local;
    await symlink(elsewhere, path.join(directories.local, "link"));
    await expect(identities.acquire()).rejects.toMatchObject({ code: "escapesDirectory" });
  });

  test("a path that leads out of the task's directory is refused", async () => {
    const { identities } = await prepare({ File: true, Filepath: "../../elsewhere" });
    await expect(identities.acquire()).rejects.toMatchObject({ code: "escapesDirectory" });
  });
});

test.each([400 * 24 * 3600e3, -400 * 24 * 3600e3])(
  "an identity is renewed at half of its lifetime on a node whose clock is off by %d ms",
  async (offsetMs) => {
    const { identities, clock, signer } = await prepare({});
    const signedAtMs = clock.nowMs();
    const claims = Buffer.from(JSON.stringify({ iat: signedAtMs / 1000 })).toString("base64url");
    const Expiration = new Date(signedAtMs + LIFETIME_MS).toISOString();
    signer.sign = (request) => Promise.resolve({ ...request, JWT: `head.${claims}.${++signer.count}`, Expiration });
    clock.wallOffsetMs = offsetMs;
    await identities.acquire();
    await clock.pass(LIFETIME_MS * 0.49);
    expect(signer.count).toBe(1);
    await clock.pass(LIFETIME_MS * 0.12);
    expect(signer.count).toBe(2);
    identities.stop();
  },
);
