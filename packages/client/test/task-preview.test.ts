import { mkdirSync, writeFileSync } from "node:fs";
import * as path from "node:path";

import { afterEach, expect, test } from "@jest/globals";
import { systemClock as clock } from "@steppe/shared";
import { decode, SecretSchema, TemplateSchema } from "@steppe/structs";

import { artifactsHook } from "../src/hooks/artifacts/hook.js";
import { secretsHook } from "../src/hooks/secrets/hook.js";
import { templatesHook } from "../src/hooks/templates/hook.js";
import { vaultHook } from "../src/hooks/vault/hook.js";
import { aborted } from "../src/tasks/abortable-wait.js";
import { preparedTask, quietLogger as logger, random, removeTemporaryDirectories } from "./fixtures.js";
import { setUpTask } from "./task-setup.js";

const HERE = { Name: "n1", Attributes: {}, Meta: {} };
const ELSEWHERE = { ID: "other", Name: "n2", Attributes: {}, Meta: { mirror: "near" } };
const LOGIN = '{{ with nomadVar "login" }}PASS={{ .password }}{{ end }}';

const env = (EmbeddedTmpl: string, more = {}) => ({
  Templates: [decode(TemplateSchema, { EmbeddedTmpl, DestPath: "local/env", Envvars: true, ...more })],
});
const secret = (Provider: string, Path = "login") => ({
  Secrets: [decode(SecretSchema, { Name: "s", Provider, Path })],
});

const stops: (() => Promise<void>)[] = [];
afterEach(async () => {
  await Promise.all(stops.splice(0).map((stop) => stop()));
  await removeTemporaryDirectories();
});

/** Starts a task with these fields and the password `first`, which then becomes `second`. No watch reports that. */
async function start(fields: object) {
  let password = "first";
  const request = async ({ path: url, pollPath, signal }) => {
    if (pollPath) await aborted(signal);
    if (url.startsWith("/v1/var/denied")) throw Object.assign(new Error("denied"), { status: 403 });
    return { index: 1, data: url.includes("/login?") ? { Items: { password }, ModifyTime: 0 } : null };
  };
  const providersDirectory = path.join((await preparedTask()).directories.local, "providers");
  mkdirSync(providersDirectory);
  writeFileSync(path.join(providersDirectory, "plugin"), `#!/bin/sh\necho '{"result": {"password": "'$2'"}}'`, {
    mode: 0o755,
  });
  const node = { config: {}, pool: { request }, providersDirectory, clock, random, logger, sockaddr: () => "10.0.0.1" };
  const hooks = [vaultHook, secretsHook, artifactsHook, templatesHook];
  const { setup, task } = await setUpTask(hooks, fields, node);
  stops.push(() => setup.stop("detached"));
  await setup.prepare();
  task.running = true;
  password = "second";
  const preview = (text: string, changes = {}, target = HERE, job = {}) =>
    setup.preview(
      hooks.map((create) => create(node)),
      {
        job: { ...setup.allocation.Job, ...job },
        group: setup.group,
        task: { ...setup.task, ...changes, Config: { image: text } },
        node: target,
        signal: new AbortController().signal,
      },
    );
  return { setup, task, preview };
}

test.each([
  ["a template", env(LOGIN), "${PASS}"],
  ["a template that is rendered once", env(LOGIN, { Once: true }), "${PASS}"],
  ["a secret block", secret("nomad"), "${secret.s.password}"],
  [
    "a template that reads a secret block",
    { ...secret("nomad"), ...env('PASS={{ env "secret.s.password" }}') },
    "${PASS}",
  ],
  [
    "a Vault path that a variable stands in for",
    { Vault: {}, ...secret("vault", "secret/data/login") },
    "${secret.s.password}",
  ],
])("a replacement gets the present value of %s, and the running task keeps its own", async (_, fields, text) => {
  const { setup, task, preview } = await start(fields);
  expect(await preview(text)).toEqual({
    Config: { image: "second" },
    Artifacts: null,
    Secrets: expect.arrayContaining(["second"]),
  });
  expect([setup.environment.interpolate(text), task.changes]).toEqual(["first", []]);
});

test("a replacement's own templates, env, meta and node count, and only used values are returned", async () => {
  const { preview } = await start({ Env: { TAG: "1" }, ...env("NAME=old\nGONE=old") });
  const changes = { Env: { TAG: "2" }, ...env(`${LOGIN}\nNAME={{ env "NOMAD_META_name" }}`) };
  expect(await preview("${meta.mirror}/${NAME}:${TAG}${GONE}", changes, ELSEWHERE, { Meta: { name: "shop" } })).toEqual(
    {
      Config: { image: "near/shop:2${GONE}" },
      Artifacts: null,
      Secrets: ["shop"],
    },
  );
});

test("an artifact gets the values of secrets, and not those of templates, which come after it", async () => {
  const { preview } = await start({ Env: { NAME: "env" }, ...secret("nomad"), ...env("NAME=template") });
  const Artifacts = [{ GetterSource: "${NAME}?key=${secret.s.password}" }];
  expect(await preview("app", { Artifacts })).toMatchObject({
    Artifacts: [{ GetterSource: "env?key=second" }],
    Secrets: ["second"],
  });
});

test("a running task needs no template or secret of its own", async () => {
  const { preview } = await start({});
  const { Config } = await preview("${PASS} ${secret.s.password}", { ...env(LOGIN), ...secret("nomad") });
  expect(Config).toEqual({ image: "second second" });
});

test.each([
  ["a template's source file", env("", { SourcePath: "local/env" }), "needs a file"],
  ["a file that a template reads", env('{{ file "local/env" }}'), "function file"],
  ["another machine's address", env('A={{ sockaddr "GetPrivateIP" }}'), "function sockaddr"],
  ["a variable that does not exist", env('{{ nomadVar "missing" }}'), "lacks data"],
  ["a variable that the running task may not read", env('{{ nomadVar "denied" }}'), "lacks data"],
  ["a secret that does not exist", secret("nomad", "missing"), "does not exist"],
  ["a new call of a plugin for another node", secret("plugin"), "another node"],
])("only a start can tell the value of %s", async (_, changes, reason) => {
  const { preview } = await start(env("A=1"));
  await expect(preview("${A}", changes, ELSEWHERE)).rejects.toThrow(reason);
});

test("a plugin is called as the running task calls it, or for a replacement on the same node", async () => {
  const { preview } = await start(secret("plugin", "same"));
  expect((await preview("${secret.s.password}", {}, ELSEWHERE)).Config).toEqual({ image: "same" });
  expect((await preview("${secret.s.password}", secret("plugin", "new"))).Config).toEqual({ image: "new" });
});
