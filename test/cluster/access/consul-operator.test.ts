import { afterAll, beforeAll, describe, expect, test } from "@jest/globals";

import { type AgentPlan, Processes } from "../../support/processes/processes.js";
import { statusError, until } from "../../support/until.js";

/** Two servers with ACLs. */
const plan: AgentPlan[] = [
  { name: "one", region: "global", role: "server" },
  { name: "two", region: "global", role: "server" },
];
let cluster: Processes;
let root = "";

beforeAll(async () => {
  cluster = await Processes.layOut(plan, { config: { acl: { enabled: true } } });
  cluster.startAll();
  await cluster.waitForLeader("global");
  const bootstrap = await until(async () => {
    const answer = await ask("one", "/v1/acl/bootstrap", { method: "PUT" });
    return answer.status === 200 && answer;
  }, "the first token");
  root = (JSON.parse(bootstrap.body.toString()) as { SecretID: string }).SecretID;
});

afterAll(() => cluster.dispose());

async function ask(name: string, path: string, init: RequestInit = {}, token = root) {
  const url = `http://${cluster.agent(name).consul}${path}`;
  const headers: Record<string, string> = token === "" ? {} : { "x-consul-token": token };
  const response = await fetch(url, { signal: AbortSignal.timeout(60_000), ...init, headers });
  return { status: response.status, headers: response.headers, body: Buffer.from(await response.arrayBuffer()) };
}
const text = async (name: string, path: string, init: RequestInit = {}, token = root) => {
  const { status, body } = await ask(name, path, init, token);
  return [status, body.toString()] as const;
};
async function json<T>(name: string, path: string, init: RequestInit = {}, token = root): Promise<T> {
  const { status, body } = await ask(name, path, init, token);
  if (status !== 200) throw statusError(`${path} at ${name}`, status, body.toString());
  return JSON.parse(body.toString()) as T;
}
const put = (body: unknown = ""): RequestInit => ({
  method: "PUT",
  body: typeof body === "string" ? body : JSON.stringify(body),
});
async function roles(): Promise<{ leader: string; follower: string }> {
  const leader = await cluster.waitForLeader("global");
  return { leader, follower: leader === "one" ? "two" : "one" };
}

describe("with ACLs on", () => {
  test("a token does at every server what its policy says, and no more", async () => {
    const rules = 'key_prefix "app/" { policy = "write" }\nkey "app/secret" { policy = "deny" }';
    await json("one", "/v1/acl/policy", put({ Name: "app", Rules: rules }));
    const { SecretID } = await json<{ SecretID: string }>("two", "/v1/acl/token", put({ Policies: [{ Name: "app" }] }));
    expect(await text("two", "/v1/kv/app/a", put("1"), SecretID)).toEqual([200, "true"]);
    expect(await text("one", "/v1/kv/app/secret", put("1"))).toEqual([200, "true"]);
    const [status, refusal] = await text("two", "/v1/kv/app/secret", put("2"), SecretID);
    expect([status, refusal]).toEqual([403, expect.stringContaining("lacks permission 'key:write' on \"app/secret\"")]);
    for (const name of ["one", "two"]) {
      const listed = await ask(name, "/v1/kv/app/?keys", {}, SecretID);
      expect(JSON.parse(listed.body.toString())).toEqual(["app/a"]);
      expect(listed.headers.get("x-consul-results-filtered-by-acls")).toBe("true");
      expect((await ask(name, "/v1/kv/app/a", {}, "")).status).toBe(403);
    }
    expect(await text("one", "/v1/kv/app/a", {}, SecretID.replace(/./g, "0"))).toEqual([403, "ACL not found"]);
  });

  test("what an agent was told comes into the catalog all the same", async () => {
    const { follower } = await roles();
    await text(follower, "/v1/agent/service/register", put({ Name: "web" }));
    await until(
      async () => (await json<unknown[]>("one", "/v1/catalog/service/web")).length === 1,
      "the agent's service in the catalog",
    );
  });

  test("the agent's default token stands for those that are not shown", async () => {
    expect((await ask("one", "/v1/agent/self", {}, "")).status).toBe(403);
    expect((await text("one", "/v1/agent/token/default", put({ Token: root })))[0]).toBe(200);
    expect((await ask("one", "/v1/agent/self", {}, "")).status).toBe(200);
    expect((await ask("two", "/v1/agent/self", {}, "")).status).toBe(403);
    await text("one", "/v1/agent/token/default", put({ Token: "" }));
    expect((await text("one", "/v1/agent/token/none", put({ Token: "" })))[0]).toBe(404);
  });
});

describe("operators", () => {
  test("save a snapshot at any server, and restore it", async () => {
    const { follower } = await roles();
    await text("one", "/v1/kv/kept", put("before"));
    const snapshot = await ask(follower, "/v1/snapshot");
    expect([snapshot.status, Number(snapshot.headers.get("x-consul-index")) > 0]).toEqual([200, true]);
    await text("one", "/v1/kv/kept", put("after"));
    const restored = await text(follower, "/v1/snapshot", { method: "PUT", body: snapshot.body });
    expect(restored).toEqual([200, ""]);
    expect(await text(follower, "/v1/kv/kept?raw&consistent")).toEqual([200, "before"]);
    expect((await ask(follower, "/v1/snapshot", {}, "")).status).toBe(403);
  });

  test("see and set how the leader looks after the servers", async () => {
    const config = await json<Record<string, unknown>>("two", "/v1/operator/autopilot/configuration");
    expect(config).toMatchObject({ CleanupDeadServers: true, RedundancyZoneTag: "" });
    expect(await text("one", "/v1/operator/autopilot/configuration", put({ ...config, MaxTrailingLogs: 300 }))).toEqual(
      [...[200, "true"]],
    );
    expect(await json("two", "/v1/operator/autopilot/configuration")).toMatchObject({ MaxTrailingLogs: 300 });
    const state = await json<{ Leader: string; Servers: Record<string, { Status: string }> }>(
      "two",
      "/v1/operator/autopilot/state",
    );
    expect(Object.keys(state.Servers)).toHaveLength(2);
    expect(state.Servers[state.Leader]).toMatchObject({ Status: "leader" });
  });

  test("make another server the leader", async () => {
    const { leader, follower } = await roles();
    const moved = await until(async () => {
      const answer = await text(follower, "/v1/operator/raft/transfer-leader", { method: "POST" });
      return answer[0] === 200 && answer;
    }, "the transfer");
    expect(moved).toEqual([200, '{"Success":true}']);
    await until(async () => (await cluster.waitForLeader("global")) !== leader, "another leader");
  });

  test("follow an agent's log", async () => {
    const end = new AbortController();
    const url = `http://${cluster.agent("one").consul}/v1/agent/monitor?loglevel=debug`;
    const response = await fetch(url, { headers: { "x-consul-token": root }, signal: end.signal });
    const reader = (response.body as ReadableStream<Uint8Array>).getReader();
    let seen = "";
    const following = (async () => {
      while (!seen.includes("configuration was read again")) {
        const { value, done } = await reader.read();
        if (done) throw new Error(`the log ended after ${seen}`);
        seen += Buffer.from(value).toString();
      }
    })();
    await text("one", "/v1/agent/reload", put());
    await following;
    end.abort();
  });

  test("read the API's own description", async () => {
    const document = await json<{ openapi: string; paths: object }>("one", "/v1/openapi.json", {}, "");
    expect([document.openapi, Object.keys(document.paths)]).toEqual([
      ...["3.1.0", expect.arrayContaining(["/v1/kv/{key}"])],
    ]);
  });

  test("tell a server to leave, which then ends", async () => {
    const { leader, follower } = await roles();
    const refused = await text(leader, `/v1/agent/force-leave/${follower}`, put());
    expect(refused[0]).toBe(400);
    expect(await text(follower, "/v1/agent/leave", put())).toEqual([200, ""]);
    await cluster.ended(follower);
    await until(async () => {
      const members = await json<{ Name: string; Status: number }[]>(leader, "/v1/agent/members");
      return members.some(({ Name, Status }) => Name === follower && Status === 3);
    }, "the member to have left");
  });
});
