import { readFileSync } from "node:fs";

import { beforeAll, describe, expect, test } from "@jest/globals";
import { type Endpoint, endpointEntries } from "@steppe/api";

import type { RootKey } from "@steppe/structs";

import { expandRule, RULE_KINDS, type RuleKindName } from "../../access/src/acl/capabilities.js";
import { requirementOf } from "../../access/src/acl/requirement.js";
import { jobInput, TestServer, uuid } from "./handlers/fixture.js";

/**
 * Every row of the table of endpoints, with no token, with a token that lacks the capability, with one that has it, and with one that has
 * it in another namespace. An endpoint that forgets to ask fails here.
 */
const JOB = "job-1";
/** Stands in the stored job, and in no request. */
const MARK = "only-in-default";
const [ALLOC, NODE, EVAL, DEPLOYMENT] = [uuid("a"), uuid("b"), uuid("c"), uuid("d")];

const as = (secret: string): Record<string, string> => ({ "x-nomad-token": secret });

let rootKey: RootKey;
beforeAll(async () => {
  const { keyring, clock, random } = new TestServer().context;
  rootKey = await keyring.generate(random.uuid(), clock, [keyring.publicKey]);
});

interface Cluster {
  readonly server: TestServer;
  /** A client token with these rules. */
  token(rules: string): Promise<Record<string, string>>;
}

async function makeCluster(Namespace = "default"): Promise<Cluster> {
  const server = new TestServer(undefined, { acl: true });
  const root = as(((await server.ask("PUT", "/v1/acl/bootstrap")).json as { SecretID: string }).SecretID);
  if (Namespace !== "default") await server.ask("PUT", "/v1/namespace", { Name: Namespace }, root);
  const body = { Job: jobInput(JOB, { Namespace, Type: "service", Meta: { owner: MARK } }) };
  expect((await server.ask("PUT", "/v1/jobs", body, root)).status).toBe(200);
  await server.addNode(NODE);
  server.apply("rootKeyUpsert", { key: rootKey, previous: "inactive" });
  const job = server.state.get("jobs", `${Namespace}\0${JOB}`);
  if (!job) throw new Error("the job was registered");
  server.place(job, ALLOC, NODE);
  const evaluation = {
    ...{ ID: EVAL, Namespace, JobID: JOB, Status: "complete", Type: "service" },
    ...{ Priority: 50, TriggeredBy: "job-register", CreateTime: 1e18, ModifyTime: 1e18 },
  };
  server.apply("evalUpsert", { evaluations: [evaluation] } as never);
  server.apply("planApply", { plans: [planWithDeployment(Namespace)] } as never);
  let count = 0;
  return {
    server,
    token: async (rules) => {
      const name = `p${++count}`;
      const made = await server.ask("PUT", `/v1/acl/policy/${name}`, { Name: name, Rules: rules }, root);
      expect([rules, made.status, made.text]).toEqual([rules, 200, ""]);
      const answer = await server.ask("PUT", "/v1/acl/token", { Type: "client", Policies: [name] }, root);
      return as((answer.json as { SecretID: string }).SecretID);
    },
  };
}

function planWithDeployment(Namespace: string): object {
  const deployment = {
    ...{ ID: DEPLOYMENT, Namespace, JobID: JOB, JobVersion: 0, JobModifyIndex: 1, JobSpecModifyIndex: 1 },
    ...{ JobCreateIndex: 1, IsMultiregion: false, TaskGroups: {}, Status: "running", StatusDescription: "" },
    ...{ EvalPriority: 50, CreateTime: 1e18, ModifyTime: 1e18 },
  };
  return {
    ...{ evalID: "", snapshotIndex: 0, allocsPlaced: [], allocsUpdated: [], deployment },
    ...{ deploymentUpdates: [], evaluations: [] },
  };
}

const OBJECTS: readonly [prefix: string, id: string][] = [
  ["/v1/job/:id", JOB],
  ["/v1/allocation/:id", ALLOC],
  ["/v1/client/fs/ls/:id", ALLOC],
  ["/v1/client/fs/stat/:id", ALLOC],
  ["/v1/client/fs/readat/:id", ALLOC],
  ["/v1/client/fs/cat/:id", ALLOC],
  ["/v1/client/fs/stream/:id", ALLOC],
  ["/v1/client/fs/logs/:id", ALLOC],
  ["/v1/evaluation/:id", EVAL],
  ["/v1/deployment/:id", DEPLOYMENT],
  ...["allocations", "fail", "pause", "promote", "unblock", "allocation-health"].map(
    (verb) => [`/v1/deployment/${verb}/:id`, DEPLOYMENT] as [string, string],
  ),
  ["/v1/node/:id", NODE],
  ["/v1/client/allocation/:id", ALLOC],
];

/** The path of an object that is there, if this test has one. */
function pathOf({ path }: Endpoint): { path: string; exists: boolean } {
  const found = OBJECTS.find(([prefix]) => path.startsWith(prefix));
  const concrete = found ? path.replace(/:id\+?/, found[1]) : path;
  return { path: concrete.replace(/:\w+\+?/g, "x"), exists: found !== undefined || !path.includes(":") };
}

function bodyOf(endpoint: Endpoint): unknown {
  if (endpoint.body === undefined) return undefined;
  return { Job: jobInput(JOB), JobID: JOB, EvalID: EVAL, DeploymentID: DEPLOYMENT, AllocID: ALLOC, NodeID: NODE };
}

/** Rules that grant all of a list of capabilities, those of namespaces in the one that is named. */
function rulesFor(all: ReturnType<typeof requirementOf>[number], namespace: string): string {
  const of = (scope: string): string[] => all.filter((one) => one.scope === scope).map(({ name }) => name);
  const texts = (names: readonly string[]): string => JSON.stringify(names);
  const parts: string[] = [];
  const variables = of("variables");
  const rights = of("namespace");
  const paths = variables.length === 0 ? "" : `variables {\npath "*" { capabilities = ${texts(variables)} }\n}`;
  if (rights.length + variables.length > 0)
    parts.push(`namespace "${namespace}" {\ncapabilities = ${texts(rights)}\n${paths}\n}`);
  if (of("nodepool").length > 0) parts.push(`node_pool "*" { capabilities = ${texts(of("nodepool"))} }`);
  if (of("operator").length > 0) parts.push(`operator { capabilities = ${texts(of("operator"))} }`);
  for (const scope of ["node", "agent", "quota", "plugin"])
    for (const name of of(scope)) parts.push(`${scope} { policy = "${name}" }`);
  return parts.join("\n");
}

const EVERYTHING = `
namespace "*" {
  policy = "write"
  variables {
    path "*" { capabilities = ["read", "write", "list", "destroy"] }
  }
}
node { policy = "write" }
agent { policy = "write" }
operator { policy = "write" }
quota { policy = "write" }
plugin { policy = "read" }
node_pool "*" { policy = "write" }
host_volume "*" { policy = "write" }`;

/** Says nothing that any endpoint asks for. */
const NOTHING = 'host_volume "unused" { policy = "read" }';

/** What is open to everybody, or looks for itself (events, by topic): a new endpoint that is comes here, by somebody's decision. */
const OPEN =
  /^(\/v1\/status\/|\/v1\/regions$|\/v1\/agent\/health$|\/v1\/metrics$|\/v1\/event\/stream$|\/v1\/search|\/v1\/var\/$|\/v1\/acl\/|\/v1\/cluster\/(authority$|root\/|join|certificate$|regions$|federate\/admit$)|\/\.well-known\/|\/v1\/openapi|\/docs)/;

/** What node agents call proves itself by the node's secret, which its handler compares. */
const ofNodeAgent = ({ path, capability }: Endpoint): boolean => capability === "none" && path.startsWith("/v1/node/");
const WORDS = new Set(["none", "any", "any-namespace"]);

describe("every endpoint", () => {
  for (const [name, endpoint] of endpointEntries) {
    const { path, exists } = pathOf(endpoint);
    const ask = (cluster: Cluster, headers: Record<string, string>, query = ""): Promise<number> =>
      cluster.server.statusOf(endpoint.method, path + query, bodyOf(endpoint), headers);
    const requirement = requirementOf(endpoint.capability);
    const scopes = new Set(requirement.flat().map(({ scope }) => scope));

    if (ofNodeAgent(endpoint)) {
      test(`${name}: needs the node's secret`, async () => {
        const cluster = await makeCluster();
        const statuses = [await ask(cluster, {}), await ask(cluster, await cluster.token(EVERYTHING))];
        for (const status of statuses) expect([400, 403]).toContain(status);
      });
    } else if (WORDS.has(endpoint.capability)) {
      test(`${name}: is open on purpose`, async () => {
        const cluster = await makeCluster();
        // What does not exist here needs no right: it answers 501 to everybody.
        if (endpoint.kind === "unsupported" || (endpoint.capability === "none" && !OPEN.test(path))) {
          expect(await ask(cluster, {})).toBe(501);
          return;
        }
        // Where the first token comes from, one of another cluster is not looked at.
        const status = await ask(cluster, as(uuid("f")));
        if (endpoint.anonymous === true) expect(status).not.toBe(403);
        else expect(status).toBe(403);
      });
    } else {
      test(`${name}: ${endpoint.capability}`, async () => {
        const cluster = await makeCluster();
        // A list of variables shows everybody what that one may list: to most nothing.
        const refusal = name === "listVariables" ? 200 : 403;
        expect([await ask(cluster, {}), "no token"]).toEqual([refusal, "no token"]);
        expect([await ask(cluster, as(uuid("f"))), "unknown"]).toEqual([403, "unknown"]);
        expect([await ask(cluster, await cluster.token(NOTHING)), "lacks it"]).toEqual([refusal, "lacks it"]);
        if (endpoint.capability === "management") {
          expect([await ask(cluster, await cluster.token(EVERYTHING)), "client"]).toEqual([403, "client"]);
          return;
        }
        if (scopes.has("namespace") || scopes.has("variables")) {
          for (const all of requirement) {
            const elsewhere = await ask(cluster, await cluster.token(rulesFor(all, "elsewhere")));
            const allowed = exists ? [refusal] : [refusal, 404];
            expect(allowed).toContain(elsewhere);
          }
        }
        for (const all of requirement) {
          const fresh = await makeCluster();
          expect([await ask(fresh, await fresh.token(rulesFor(all, "default"))), "has it"]).not.toEqual([
            403,
            "has it",
          ]);
          // An object's ID says which namespace is meant.
          const team = await makeCluster("team");
          const query = [ALLOC, EVAL, DEPLOYMENT].some((id) => path.includes(id)) ? "" : "?namespace=team";
          expect([await ask(team, await team.token(rulesFor(all, "team")), query), "team"]).not.toEqual([403, "team"]);
        }
      });
    }
  }
});

/** Handlers check these for a part of a request. So they do `quota:read`. Their own tests try them. */
const CHECKED_BY_HANDLERS = ["alloc-node-exec", "csi-register-plugin", "mount-readonly", "mount-readwrite"];

test("every capability is checked, or the manual says that it has no effect", () => {
  const manual = readFileSync(new URL("../../../docs/reference/capabilities.md", import.meta.url), "utf8");
  const withoutEffect = [...manual.matchAll(/\| `([\w-]+)` +\| nothing: accepted/g)].map(([, name]) => name);
  const checked = endpointEntries.flatMap(([, { capability }]) => requirementOf(capability).flat());
  const unchecked = Object.entries(RULE_KINDS).flatMap(([rule, { capabilities }]) => {
    const isChecked = (name: string) =>
      CHECKED_BY_HANDLERS.includes(name) ||
      `${rule}:${name}` === "quota:read" ||
      checked.some((one) => one.scope === rule.replace("_", "") && one.name === name);
    const granted = (name: string) => expandRule(rule as RuleKindName, "", [name]);
    return [...capabilities].filter((name) => name !== "deny" && !granted(name).some(isChecked));
  });
  expect(unchecked.sort()).toEqual(withoutEffect.sort());
});

/** All rights in one namespace, and to look at nodes: what runs on them is others' business all the same. */
const ELSEWHERE = `
namespace "elsewhere" {
  policy = "write"
  capabilities = ["alloc-node-exec"]
  variables {
    path "*" { capabilities = ["read", "write", "list", "destroy"] }
  }
}
node { policy = "read" }`;

describe("a token of one namespace", () => {
  for (const [name, endpoint] of endpointEntries) {
    if (ofNodeAgent(endpoint) || endpoint.capability === "management") continue;
    test(`${name}: learns and changes nothing of another, whatever namespace the query or the body names`, async () => {
      const cluster = await makeCluster();
      const { server } = cluster;
      server.apply("namespaceUpsert", {
        namespaces: [{ ...server.state.get("namespaces", "default")!, Name: "elsewhere" }],
      });
      const headers = await cluster.token(ELSEWHERE);
      const rows = (): unknown[] => [
        server.state.get("jobs", `default\0${JOB}`),
        ...[server.state.get("allocations", ALLOC), server.state.get("evaluations", EVAL)],
        server.state.get("deployments", DEPLOYMENT),
        [...server.state.scan("evaluations")].filter((evaluation) => evaluation.Namespace === "default").length,
      ];
      const before = rows();
      const { path } = pathOf(endpoint);
      const named = { ...jobInput(JOB), Namespace: "default" };
      const more = { jobs: [{ id: JOB, namespace: "default" }], Prefix: "", Text: "job", Context: "all" };
      for (const namespace of ["elsewhere", "*"]) {
        const url = `${path}?namespace=${namespace}`;
        const body = endpoint.body === undefined ? undefined : { ...(bodyOf(endpoint) as object), Job: named, ...more };
        if (endpoint.kind === "stream") {
          if (!OPEN.test(path)) expect(await server.statusOf(endpoint.method, url, body, headers)).not.toBe(200);
          continue;
        }
        const { status, text } = await server.ask(endpoint.method, url, body, headers);
        const refusal = endpoint.kind === "unsupported" ? 501 : 403;
        if ([ALLOC, EVAL, DEPLOYMENT].some((id) => path.includes(id))) expect([url, status]).toEqual([url, refusal]);
        const asked = url + JSON.stringify(body ?? {});
        const told = [MARK, ALLOC, EVAL, DEPLOYMENT].filter((id) => text.includes(id) && !asked.includes(id));
        expect([url, told]).toEqual([url, []]);
      }
      expect(rows()).toEqual(before);
    });
  }
});

describe("secrets", () => {
  test("no list and no error has one in it", async () => {
    const { server, token } = await makeCluster();
    const root = await token(EVERYTHING);
    const tokens = [...server.state.scan("aclTokens")];
    for (const [, endpoint] of endpointEntries) {
      if (endpoint.kind !== "read") continue;
      const management = tokens.find((row) => row.Type === "management")?.SecretID ?? "";
      for (const headers of [{}, root, as(management)]) {
        if (pathOf(endpoint).path.startsWith("/v1/acl/token/")) continue;
        const { text } = await server.ask("GET", pathOf(endpoint).path, undefined, headers);
        for (const { SecretID } of tokens) expect(text).not.toContain(SecretID);
        expect(text).not.toContain(`secret-of-${NODE}`);
      }
    }
  });
});
