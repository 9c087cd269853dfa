import { execFile } from "node:child_process";
import { createPrivateKey, X509Certificate } from "node:crypto";
import { existsSync, mkdtempSync, readFileSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";

import { afterAll, beforeAll, expect, test } from "@jest/globals";
import { createCluster } from "@steppe/testing";

import type { Processes } from "../../support/processes/processes.js";
import { freePorts } from "../../support/ports.js";
import { missingPrograms, unlessMissing } from "../../support/prerequisite.js";
import { until } from "../../support/until.js";
import { startPeer } from "../../support/peers/peer.js";
import { startSteppe, Target } from "../../support/peers/target.js";
import {
  addressOf,
  PASSWORD,
  sealUnderTasks,
  startCluster,
  template,
  TestJob,
  TestVault,
} from "../../support/peers/vault-fixture.js";
import { SECRET_JSON } from "../../support/peers/vault-values.js";

const STEPPE = fileURLToPath(new URL("../../../packages/cli/bin/steppe.js", import.meta.url));
const SAMPLE = readFileSync(new URL("../../../cluster/jobs/vault-secret.nomad.hcl", import.meta.url), "utf8");
const CERTIFICATE = '"pki/issue/web" "common_name=a.test"';
const lines = (text: string): string[] => text.trim().split("\n");

/** Runs the sample job, and returns what it prints: the length of its password. */
async function runSample(target: Target): Promise<number> {
  const Job = await target.json("POST /v1/jobs/parse", { JobHCL: SAMPLE });
  await target.json("POST /v1/jobs", { Job });
  const list = () => target.json<{ ID: string; ClientStatus: string }[]>("GET /v1/job/vault-secret/allocations");
  const { ID } = await until(async () => (await list()).find(({ ClientStatus }) => ClientStatus === "complete"));
  const logs = `GET /v1/client/fs/logs/${ID}?task=app&type=stdout&plain=true`;
  return Number(await until(async () => (await target.request(logs)).text()));
}

unlessMissing(missingPrograms("vault", "nomad", "consul")).describe("with the real Vault", () => {
  let vault: TestVault;
  let cluster: Processes;
  let tls: { address: string; ca_file: string; cert_file: string; key_file: string; tls_server_name: string };
  const run = (id: string, task: object) => TestJob.run(cluster, id, task);

  beforeAll(async () => {
    // Steppe's node uses a second listener, which demands a client certificate.
    const cwd = mkdtempSync(join(tmpdir(), "vault-tls-"));
    const [cert, key] = [join(cwd, "cert.pem"), join(cwd, "key.pem")];
    const request = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=vault.test -days 2";
    const files = ["-addext", "subjectAltName=DNS:vault.test", "-out", cert, "-keyout", key];
    await promisify(execFile)("openssl", [...request.split(" "), ...files]);
    const address = `127.0.0.1:${await freePorts(2)}`;
    const client = { tls_client_ca_file: cert, tls_require_and_verify_client_cert: true };
    tls = {
      address: `https://${address}`,
      ca_file: cert,
      cert_file: cert,
      key_file: key,
      tls_server_name: "vault.test",
    };
    const default_identity = { extra_claims: { place: "${job.namespace}:${group.name}:${node.datacenter}" } };
    [vault, cluster] = await Promise.all([
      TestVault.start({ listener: { tcp: { address, tls_cert_file: cert, tls_key_file: key, ...client } } }),
      startCluster({ enabled: true, ...tls, default_identity }, { plain: { vault: {} } }),
    ]);
    await vault.trust(addressOf(cluster));
    await vault.role("short", { token_period: "8s" });
    await vault.put("secret/data/default/vault-secret", { data: { password: PASSWORD } });
  });
  afterAll(() => Promise.all([cluster?.dispose(), vault?.api.stop()]));

  test("one job file runs on Nomad with Vault, Steppe with Vault, and Steppe alone", async () => {
    const settings = { enabled: true, address: vault.api.address, jwt_auth_backend_path: "jwt-other" };
    const default_identity = { aud: ["vault.io"], ttl: "1h" };
    const targets = await Promise.all([
      startPeer("nomad", { vault: { ...settings, default_identity } }),
      new Target(addressOf(cluster), () => Promise.resolve()),
      startSteppe("nomad"),
    ]);
    try {
      await vault.trust(targets[0].address, "jwt-other");
      await targets[2].json("PUT /v1/var/secret/default/vault-secret", { Items: { password: PASSWORD } });
      expect(await Promise.all(targets.map(runSample))).toEqual(targets.map(() => PASSWORD.length));
    } finally {
      await Promise.all(targets.map((target) => target.stop()));
    }
  });

  test("templates and secret blocks read both stores, and the token has the identity's claims", async () => {
    await vault.put("kv.one/app", { word: "planted-one", nested: { a: 1 } });
    await vault.put("secret/data/app/folder/old", { data: { word: "planted-first" } });
    await vault.put("secret/data/app/folder/old", { data: { word: "planted-second" } });
    const claim_mappings = {
      nomad_job_id: "job",
      nomad_task: "task",
      vault_role: "named",
      "/extra_claims/place": "at",
    };
    await vault.role("claims", { claim_mappings, bound_subject: "global:default:reads:g:t:vault_default" });
    const text = `{{ (secret "secret/data/app/db").Data.data.password }}
{{ with secret "/secret/app/db" }}{{ .Data.data.port }} {{ .Data.metadata.version }} {{ .Data.none }}{{ end }}
{{ with secret "kv.one/app" }}{{ .Data.word }} {{ .Data.nested }} {{ .Renewable }}{{ end }}
{{ (secret "secret/app/folder/old?version=1").Data.data.word }}
{{ secrets "secret/app" }} {{ secrets "kv.one/none" }}`;
    const job = await run("reads", {
      Vault: { Role: "claims", Policies: ["ignored"] },
      Templates: [
        template(text),
        template(`{{ (secret ${CERTIFICATE} "ttl=1h").Data.certificate }}`, { DestPath: "local/cert" }),
        template(`{{ (secret ${CERTIFICATE} "ttl=1h").Data.private_key }}`, { DestPath: "local/key" }),
      ],
      Secrets: [
        { Name: "a", Provider: "vault", Path: "secret/app/db", Config: { engine: "kv_v2" } },
        { Name: "b", Provider: "vault", Path: "kv.one/app" },
      ],
      Env: { A: "${secret.a.password}|${secret.a.port}|${secret.a.two-lines}|${secret.b.word}|${secret.b.none}" },
    });
    await job.file("local/starts");
    expect(lines(await job.file("local/out"))).toEqual([
      PASSWORD,
      "5432 1 <no value>",
      "planted-one map[a:1] false",
      "planted-first",
      "[db folder/] []",
    ]);
    const key = createPrivateKey(await job.file("local/key"));
    expect(new X509Certificate(await job.file("local/cert")).checkPrivateKey(key)).toBe(true);
    expect(await job.file("local/env")).toContain(
      `A=${PASSWORD}|5432|planted-a\nplanted-b|planted-one|\${secret.b.none}`,
    );

    const token = await job.file("secrets/vault_token");
    expect([await job.file("private/vault_token"), await job.file("local/starts")]).toEqual([token, `[${token}]\n`]);
    expect(statSync(await job.path("private/vault_token")).mode & 0o777).toBe(0o600);
    expect((await vault.lookUp(token))?.meta).toMatchObject({
      job: "reads",
      task: "t",
      named: "claims",
      at: "default:g:dc1",
    });

    await until(async () => (await job.state()).State === "running");
    const restart = { method: "PUT", body: {} };
    await cluster.json("server", `/v1/client/allocation/${(await job.allocation()).ID}/restart`, restart);
    expect(lines(await job.file("local/starts", (all) => lines(all).length === 2))[1]).toBe(`[${token}]`);
  });

  test("a revoked token is replaced, and change_mode applies", async () => {
    const Templates = [template('{{ env "VAULT_TOKEN" }}')];
    const hidden = { Env: false, DisableFile: true };
    const [restarted, signaled, quiet] = await Promise.all([
      run("restarted", { Vault: { Role: "short" } }),
      run("signaled", { Vault: { Role: "short", ChangeMode: "signal" } }),
      run("quiet", { Vault: { Role: "short", ChangeMode: "noop", ...hidden }, Templates }),
    ]);
    const [, , revoked] = await Promise.all(
      [restarted, signaled, quiet].map(async (job) => {
        await job.file("local/starts");
        const token = await until(async () => {
          const current = await job.file("private/vault_token");
          return (await vault.lookUp(current))?.last_renewal_time ? current : undefined;
        }, "a renewal");
        await vault.put("auth/token/revoke", { token });
        await job.file("private/vault_token", (text) => text !== token);
        return token;
      }),
    );
    await restarted.event(/Vault: new Vault token acquired/);
    expect(JSON.stringify(await restarted.state())).not.toContain("in a policy of the role");
    await restarted.file("local/starts", (text) => new Set(lines(text)).size > 1);
    await signaled.file("local/signals");
    await quiet.file("local/out", (text) => text.startsWith("hvs.") && text !== revoked);
    expect([await quiet.file("local/starts"), existsSync(await quiet.path("secrets/vault_token"))]).toEqual([
      "[]\n",
      false,
    ]);
    expect([(await signaled.state()).Restarts, (await quiet.state()).Restarts]).toEqual([0, 0]);

    await Promise.all([restarted, signaled, quiet].map((job) => job.stop()));
  });

  test("tokens, certificates and stored secrets are replaced before they expire", async () => {
    await vault.role("bounded", { token_ttl: "4s", token_max_ttl: "6s" });
    await vault.put("kv.one/changing", { word: "planted-1", ttl: "2s" });
    const Templates = [
      template('{{ (secret "kv.one/changing").Data.word }}', { ChangeMode: "signal", ChangeSignal: "SIGHUP" }),
      template(`{{ with pkiCert ${CERTIFICATE} "ttl=5s" }}{{ .Cert }}{{ .Data.Key }}{{ end }}`, {
        DestPath: "local/pem",
      }),
    ];
    const [job, bounded, expiring] = await Promise.all([
      run("expiry", { Templates }),
      run("bounded", { Vault: { Role: "bounded", ChangeMode: "noop" } }),
      run("expiring", { Vault: { Role: "bounded", AllowTokenExpiration: true } }),
    ]);
    await job.file("local/starts");
    const [pem, token] = [await job.file("local/pem"), await bounded.file("secrets/vault_token")];
    const unrenewed = await expiring.file("secrets/vault_token");
    expect(new X509Certificate(pem).checkPrivateKey(createPrivateKey(pem))).toBe(true);
    await vault.put("kv.one/changing", { word: "planted-2", ttl: "2s" });
    await job.file("local/signals");
    expect(await job.file("local/out")).toBe("planted-2");
    await job.file("local/pem", (text) => text !== pem);
    await bounded.file("secrets/vault_token", (text) => text !== token);
    await until(async () => (await vault.lookUp(unrenewed)) === undefined, "the token to expire");
    expect(await expiring.file("secrets/vault_token")).toBe(unrenewed);
    await Promise.all([job, bounded, expiring].map((each) => each.stop()));
  });

  test("a new token and the credentials that come with it restart a task once", async () => {
    await vault.put("kv.one/once", { word: "planted-1", ttl: "2s" });
    const issued = `{{ (secret ${CERTIFICATE} "ttl=1h").Data.serial_number }}`;
    const Templates = [
      template(issued, { ChangeMode: "restart", Splay: 1e9 }),
      template('{{ (secret "kv.one/once").Data.word }}', { DestPath: "local/word" }),
    ];
    const job = await run("once", { Templates });
    await job.file("local/starts");
    const serial = await job.file("local/out");
    await vault.put("auth/token/revoke", { token: await job.file("secrets/vault_token") });
    await job.file("local/starts", (text) => lines(text).length > 1);
    expect(await job.file("local/out")).not.toBe(serial);
    // Two reads of the stored secret take longer than the splay.
    for (const word of ["planted-2", "planted-3"]) {
      await vault.put("kv.one/once", { word, ttl: "2s" });
      await job.file("local/word", (text) => text === word);
    }
    expect([lines(await job.file("local/starts")).length, (await job.state()).Restarts]).toEqual([2, 1]);
    await job.stop();
  });

  test.each([
    ["token", { Vault: { Role: "brief" } }],
    [
      "certificate",
      { Templates: [template(`{{ (pkiCert ${CERTIFICATE} "ttl=5s").Cert }}`, { ChangeMode: "restart" })] },
    ],
  ])("an expiring %s restarts copies that the leader would not", async (name, task) => {
    await vault.role("brief", { token_type: "batch", token_ttl: "4s" });
    // The second copy gets no grant before the first has been healthy for this time.
    const group = { Count: 2, Update: { MinHealthyTime: 3000e9, HealthyDeadline: 3300e9, ProgressDeadline: 3600e9 } };
    const job = await TestJob.run(cluster, `expiring-${name}`, task, group);
    const copies = () => cluster.json("server", `/v1/job/${job.id}/allocations`);
    await until(async () => (await copies()).filter(({ TaskStates }) => TaskStates?.t.Restarts > 0).length === 2);
    expect((await job.state()).RollingRestart).toMatchObject({ Required: true, DueMs: expect.any(Number) });
    await job.stop();
  });

  test("a token that cannot be renewed is replaced", async () => {
    await vault.role("batch", { token_type: "batch", token_ttl: "4s" });
    const job = await run("batch", { Vault: { Role: "batch" } });
    await job.file("local/starts", (text) => new Set(lines(text)).size > 1);
    await job.stop();
  });

  test("an event names a renewal that the token's policies deny", async () => {
    await vault.role("bare", { token_no_default_policy: true, token_period: "2s" });
    const job = await run("bare", { Vault: { Role: "bare", ChangeMode: "noop" } });
    expect(await job.event(/Cannot renew the Vault token/)).toMatch(/403: permission denied.*auth\/token\/renew-self/);
    await job.stop();
  });

  test("an event names a lease's renewal that the token's policies deny", async () => {
    await vault.put("sys/mounts/leased", { type: "consul" });
    const acl = { enabled: true, default_policy: "allow", tokens: { master: "management" } };
    const consul = await startPeer("consul", { primary_datacenter: "dc1", acl }, { token: "management" });
    try {
      await until(async () => (await consul.request("PUT /v1/acl/policy", { Name: "app" })).ok);
      await vault.put("leased/config/access", { address: new URL(consul.address).host, token: consul.token });
      await vault.put("leased/roles/app", { consul_policies: ["app"], ttl: "2s" });
      await vault.put("sys/policy/leased", { policy: 'path "leased/creds/app" { capabilities = ["read"] }' });
      await vault.role("leased", { token_no_default_policy: true, token_policies: ["leased"] });
      const Templates = [template('{{ (secret "leased/creds/app").LeaseID }}')];
      const job = await run("leased", { Vault: { Role: "leased" }, Templates });
      expect(await job.event(/Cannot renew the lease/)).toMatch(/403: permission denied.*sys\/leases\/renew/);
      await job.stop();
    } finally {
      await consul.stop();
    }
  });

  test("templates and secret blocks get the digits of Vault's numbers", async () => {
    const request = { method: "PUT", headers: { "X-Vault-Token": vault.api.token! }, body: SECRET_JSON };
    await fetch(`${vault.api.address}/v1/kv.one/values`, request);
    const text = '{{ with secret "kv.one/values" }}{{ printf "%s %s" .Data.port .Data.long }}{{ end }}';
    const Secrets = [{ Name: "a", Provider: "vault", Path: "kv.one/values" }];
    const job = await run("digits", { Templates: [template(text)], Secrets, Env: { A: "${secret.a.long}" } });
    await job.file("local/starts");
    expect(await job.file("local/out")).toBe("5432 1234567890123456789");
    expect(await job.file("local/env")).toContain("A=1234567890123456789\n");
    await job.stop();
  });

  test("steppe setup vault prints the TLS settings with which it has reached Vault", async () => {
    const env = {
      VAULT_ADDR: tls.address,
      VAULT_TOKEN: vault.api.token,
      VAULT_CACERT: tls.ca_file,
      VAULT_CLIENT_CERT: tls.cert_file,
      VAULT_CLIENT_KEY: tls.key_file,
      VAULT_TLS_SERVER_NAME: tls.tls_server_name,
      NOMAD_ADDR: addressOf(cluster),
    };
    const words = [STEPPE, "setup", "vault", "-auth-path=tls", "-y"];
    const { stdout } = await promisify(execFile)(process.execPath, words, { env });
    expect(stdout).toContain(`  ca_file = "${tls.ca_file}"\n  tls_server_name = "vault.test"\n`);
    expect(stdout).not.toContain(tls.key_file);
  });

  test("the first event says why a task waits or fails", async () => {
    const reading = (path: string) => [
      template(`{{ with secret "${path}" }}{{ .Data.data.a }}{{ else }}none{{ end }}`),
    ];
    const [missing, denied, block, role, tokenless, quoting] = await Promise.all([
      run("missing", { Templates: reading("secret/app/late") }),
      run("denied", { Templates: reading("secret/data/other") }),
      run("block", { Secrets: [{ Name: "a", Provider: "vault", Path: "secret/app/late" }] }),
      run("role", { Vault: { Role: "unknown" } }),
      run("tokenless", { Vault: null, Templates: reading("secret/app/db") }),
      run("quoting", { Templates: [template('{{ (secret "secret/app/db").Data.data.password.inner }}')] }),
    ]);
    // On a busy machine, an event can come before Vault's response.
    const withReason = /^Missing: \S+ \(/;
    expect(await missing.event(withReason)).toBe(
      "Missing: vault.read(secret/app/late) (no secret exists at secret/data/app/late)",
    );
    expect(await denied.event(withReason)).toBe(
      "Missing: vault.read(secret/data/other) (Vault responded 403: permission denied)",
    );
    expect(await block.event(/Waiting/)).toBe('Waiting for secret "a": no secret exists at secret/data/app/late');
    expect(await role.event(/Vault/)).toMatch(/failed to derive vault token.*role "unknown" could not be found/);
    await tokenless.event(/add a vault block/);
    await quoting.event(/can't evaluate field inner of <redacted>/);
    await until(async () => (await role.state()).Failed);
    await vault.put("secret/data/app/late", { data: { a: "planted-late" } });
    expect(await missing.file("local/out")).toBe("planted-late");
    await block.file("local/starts");
    await denied.stop();
    await until(async () => (await denied.state()).State === "dead");
  });

  test("a killed agent's successor keeps the token, the lease and the certificate, and renews them", async () => {
    const acl = { enabled: true, default_policy: "allow", tokens: { master: "management" } };
    const consul = await startPeer("consul", { primary_datacenter: "dc1", acl }, { token: "management" });
    try {
      await until(async () => (await consul.request("PUT /v1/acl/policy", { Name: "app" })).ok);
      await vault.put("sys/mounts/consul", { type: "consul" });
      await vault.put("consul/config/access", { address: new URL(consul.address).host, token: consul.token });
      await vault.put("consul/roles/app", { consul_policies: ["app"], ttl: "30m" });
      await vault.put("consul/roles/brief", { consul_policies: ["app"], ttl: "4s", max_ttl: "5s" });
      const restart = { ChangeMode: "restart" };
      const job = await run("survivor", {
        Identities: [{ Name: "vault_default", Audience: ["vault.io"], TTL: 3600e9 }],
        Templates: [
          template('{{ (secret "consul/creds/app").LeaseID }}', restart),
          template('{{ (secret "consul/creds/brief").LeaseID }}', { DestPath: "local/brief" }),
          template(`{{ (pkiCert ${CERTIFICATE} "ttl=1h").Cert }}`, { DestPath: "local/cert", ...restart }),
        ],
      });
      const read = () =>
        Promise.all(["local/starts", "secrets/vault_token", "local/out", "local/cert"].map((name) => job.file(name)));
      const before = await read();
      await until(async () => (await job.state()).State === "running");
      // The new agent must not need the servers for this.
      await Promise.all([cluster.kill("node", "SIGKILL"), cluster.kill("server", "SIGKILL")]);
      const brief = await job.file("local/brief");
      const lease = async () =>
        (
          await vault.api.json<{ data: { last_renewal: string | null } }>("PUT /v1/sys/leases/lookup", {
            lease_id: before[2],
          })
        ).data;
      const { last_renewal: renewal } = await lease();
      cluster.start("node");
      await until(async () => (await vault.lookUp(before[1]))?.last_renewal_time, "the token's renewal");
      await until(async () => (await lease()).last_renewal !== renewal, "the lease's renewal");
      cluster.start("server");
      await job.file("local/brief", (text) => text !== brief);
      expect(await read()).toEqual(before);
      expect(await job.state()).toMatchObject({ State: "running", Restarts: 0 });
      await job.stop();
    } finally {
      await consul.stop();
    }
  });

  test("while Vault is sealed, a running task goes on and a new one waits", async () => {
    const { before, after } = await sealUnderTasks(vault, cluster, "tasks", () => Promise.resolve());
    expect(after).toBe(before);
  });

  test("only a node with Vault satisfies the constraint of a vault block", async () => {
    cluster.start("plain");
    await cluster.waitForNodes("server", 2);
    const attributes: Record<string, object> = {};
    for (const { ID, Name } of await cluster.json<{ ID: string; Name: string }[]>("server", "/v1/nodes"))
      attributes[Name] = (await cluster.json<{ Attributes: object }>("server", `/v1/node/${ID}`)).Attributes;
    const { version } = await vault.api.json<{ version: string }>("GET /v1/sys/seal-status");
    expect(attributes["node"]).toMatchObject({ "vault.version": version, "vault.accessible": "true" });
    expect(attributes["plain"]).not.toHaveProperty(["vault.version"]);
  });

  test("no log, event or response has a token or a secret", async () => {
    const texts = cluster.agents.map(({ name }) => cluster.log(name));
    const paths = ["/v1/agent/self", "/v1/evaluations", "/v1/metrics"];
    for (const { ID, JobID } of await cluster.json<{ ID: string; JobID: string }[]>("server", "/v1/allocations")) {
      paths.push(`/v1/allocation/${ID}`, `/v1/job/${JobID}`);
      paths.push(...["secrets", "private"].map((folder) => `/v1/client/fs/cat/${ID}?path=t/${folder}/vault_token`));
    }
    for (const path of paths) texts.push((await cluster.request("server", path)).text);
    texts.push((await cluster.request("node", "/v1/agent/self")).text);
    expect(texts.join("\n")).toContain("new Vault token acquired");
    expect(texts.join("\n").match(/.{0,80}(planted|hv[sb]\.\w|PRIVATE KEY|eyJhbGci).{0,80}/g)).toBeNull();
  });

  test("steppe setup vault lets a job read its own secrets, and leaves another cluster's login alone", async () => {
    const address = vault.api.address;
    const own = await createCluster({
      configuration: { vault: { enabled: true, address, jwt_auth_backend_path: "own" } },
    });
    const setup = async (...flags: string[]): Promise<string> => {
      const env = { VAULT_ADDR: address, VAULT_TOKEN: vault.api.token, NOMAD_ADDR: own.address };
      return (await promisify(execFile)(process.execPath, [STEPPE, "setup", "vault", ...flags], { env })).stdout;
    };
    const methods = async () => Object.keys((await vault.api.json<{ data: object }>("GET /v1/sys/auth")).data);
    try {
      await expect(setup("-y")).rejects.toThrow(/the auth method jwt-nomad trusts .* choose another -auth-path/);
      expect(await setup("-auth-path=own", "-dry-run")).toContain("PUT /v1/auth/own/role/own-workloads");
      expect(await methods()).not.toContain("own/");
      expect((await setup("-auth-path=own", "-y")).match(/^Created/gm)).toHaveLength(4);
      expect((await setup("-auth-path=own", "-y")).match(/^Kept/gm)).toHaveLength(4);
      const target = new Target(own.address, () => Promise.resolve());
      expect(await runSample(target)).toBe(PASSWORD.length);
      const Job = await target.json("POST /v1/jobs/parse", { JobHCL: SAMPLE.replace('job "vault-secret"', 'job "b"') });
      await target.json("POST /v1/jobs", { Job });
      await until(async () => (await target.text("GET /v1/job/b/allocations")).includes("permission denied"));
      await setup("-auth-path=own", "-destroy", "-y");
      expect(await methods()).not.toContain("own/");
    } finally {
      await own.stop();
    }
  });
});
