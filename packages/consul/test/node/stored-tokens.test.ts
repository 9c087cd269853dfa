import { mkdtemp, readFile, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";

import { afterEach, beforeEach, expect, test } from "@jest/globals";
import type { ApiRequest, ApiResponse } from "@steppe/pipeline";
import type { Logger } from "@steppe/shared";

import { ManualClock } from "../../../shared/test/manual-clock.js";
import { tokenOf } from "../../src/access/agent-tokens.js";
import { StoredTokens } from "../../src/node/stored-tokens.js";

const HOUR_MS = 3_600_000;
const ignore = (): void => undefined;
const logger: Logger = { debug: ignore, info: ignore, warn: ignore, error: ignore };

let servers: { state: "acls" | "open" | "down" | "slow"; tokens: Map<string, object>; respond: (() => void)[] };
let clock: ManualClock;
let file: string;
let agent: StoredTokens | undefined;

async function send(request: ApiRequest): Promise<ApiResponse> {
  if (servers.state === "slow") await new Promise<void>((resolve) => servers.respond.push(resolve));
  if (servers.state === "down") throw new Error("no server");
  const token = servers.tokens.get(tokenOf(request));
  const status = servers.state === "open" ? 401 : token ? 200 : 403;
  return { status, headers: {}, body: Buffer.from(JSON.stringify({ AccessorID: "id", ...token })) };
}

async function restart(state: typeof servers.state, expectsAcls = false): Promise<void> {
  await agent?.stop();
  servers.state = state;
  agent = new StoredTokens({ file, expectsAcls, send, clock, logger });
  await agent.start();
  await clock.pass(0);
}

const kindOf = async (token: string): Promise<string | undefined> =>
  await agent?.lookup.standingOf(token).then(
    ({ kind }) => kind,
    () => "refused",
  );

beforeEach(async () => {
  servers = { state: "acls", tokens: new Map([["secret", {}]]), respond: [] };
  clock = new ManualClock();
  file = join(await mkdtemp(join(tmpdir(), "steppe-tokens-")), "tokens.json");
  agent = undefined;
  await restart("acls");
  expect(await kindOf("secret")).toBe("valid");
});
afterEach(async () => {
  await agent?.stop();
  await rm(dirname(file), { recursive: true });
});

test("a token that was used works after restarts without servers, and no other does", async () => {
  for (let restarts = 0; restarts < 2; restarts++) {
    await restart("down");
    expect([await kindOf("secret"), await kindOf("other"), await kindOf("")]).toEqual(["valid", "refused", "refused"]);
  }
  expect(await readFile(file, "utf8")).not.toContain("secret");
});

test("a token that was deleted and not used since is refused in an outage", async () => {
  servers.tokens.clear();
  await clock.pass(60_000);
  servers.state = "down";
  expect(await kindOf("secret")).toBe("unknown");
  await restart("down");
  expect(await kindOf("secret")).toBe("refused");
});

test("a token that was deleted while the agent was stopped is forgotten at its first contact", async () => {
  servers.tokens.clear();
  await restart("acls");
  servers.state = "down";
  expect(await kindOf("secret")).toBe("refused");
  await restart("down");
  expect(await kindOf("secret")).toBe("refused");
});

test("a stored token does not stand in for servers that are only slow", async () => {
  servers.tokens.clear();
  await restart("slow");
  const kind = kindOf("secret");
  await clock.pass(5_000);
  for (const respond of servers.respond) respond();
  expect(await kind).toBe("unknown");
});

test("a deleted token is refused as soon as the servers are back, although a lookup from the outage hangs", async () => {
  servers.state = "slow";
  const inOutage = kindOf("secret");
  await clock.pass(1000);
  expect(await inOutage).toBe("valid");
  servers.tokens.clear();
  servers.state = "acls";
  agent?.recheck();
  expect(await kindOf("secret")).toBe("unknown");
  for (const respond of servers.respond) respond();
});

test("a token expires in an outage", async () => {
  servers.tokens.set("short", { ExpirationTime: new Date(clock.nowMs() + HOUR_MS).toISOString() });
  expect(await kindOf("short")).toBe("valid");
  await restart("down");
  expect(await kindOf("short")).toBe("valid");
  clock.wallOffsetMs = HOUR_MS;
  expect([await kindOf("short"), await kindOf("secret")]).toEqual(["unknown", "valid"]);
});

test("tokens that no server has confirmed for an hour are not restored", async () => {
  await agent?.stop();
  clock.wallOffsetMs = HOUR_MS + 60_000;
  await restart("down");
  expect(await kindOf("secret")).toBe("refused");
});

test("without ACLs any token works after a restart, unless the agent's configuration has enabled them since", async () => {
  await restart("open");
  await restart("down");
  expect([await kindOf(""), await kindOf("any")]).toEqual(["aclsDisabled", "aclsDisabled"]);
  await restart("down", true);
  expect(await kindOf("")).toBe("refused");
});

test("the agent learns without any request that ACLs were turned on", async () => {
  await restart("open");
  expect(await kindOf("any")).toBe("aclsDisabled");
  servers.state = "acls";
  await clock.pass(60_000);
  servers.state = "down";
  expect(await kindOf("any")).toBe("refused");
  await restart("down");
  expect(await kindOf("any")).toBe("refused");
});

test("a damaged file grants nothing, and the agent starts", async () => {
  await agent?.stop();
  await writeFile(file, '{"aclsDisabled": tr');
  await restart("down");
  expect(await kindOf("")).toBe("refused");
});

test("a token whose first lookup runs when the servers respond again is stored too", async () => {
  servers.tokens.set("new", {});
  servers.state = "slow";
  const kind = kindOf("new");
  servers.state = "acls";
  agent?.recheck();
  for (const respond of servers.respond) respond();
  expect(await kind).toBe("valid");
  await restart("down");
  expect(await kindOf("new")).toBe("valid");
});
