// OpenTofu with the Consul provider. The tests are the steps in the life of one configuration, so they run in order.
import { existsSync, mkdirSync, readFileSync, realpathSync, writeFileSync } from "node:fs";
import { delimiter, join } from "node:path";

import { afterAll, beforeAll, expect, test } from "@jest/globals";

import { missingPrograms, unlessMissing } from "../../support/prerequisite.js";
import { consulOf, runProgram, startConsulCluster } from "../../support/peers/consul-cluster.js";
import { BASE, DATA_SOURCES, type Resource, RESOURCES, UNSUPPORTED } from "../../support/peers/opentofu-resources.js";
import type { Target } from "../../support/peers/target.js";

const PROVIDER = "registry.terraform.io/hashicorp/consul";
const STEP_MS = 180_000;

/** conda-forge's terraform-provider-consul installs a file system mirror beside the `bin` of `tofu`. */
const mirror = (process.env["PATH"] ?? "")
  .split(delimiter)
  .filter((bin) => existsSync(join(bin, "tofu")))
  .map((bin) => join(realpathSync(join(bin, "tofu")), "../../plugins"))
  .find((plugins) => existsSync(join(plugins, PROVIDER)));

let consul: Target;
let directory: string;

const run = (...words: string[]) =>
  runProgram(["tofu", ...words], directory, {
    TF_CLI_CONFIG_FILE: join(directory, "tofurc"),
    TF_CLI_ARGS: "-no-color",
    CONSUL_HTTP_ADDR: consul.address,
    CONSUL_HTTP_TOKEN: consul.token,
  });

async function tofu(...words: string[]): Promise<string> {
  const { code, output } = await run(...words);
  if (code !== 0) throw new Error(`tofu ${words.join(" ")} exited with ${code}:\n${output}`);
  return output;
}

function write(configuration: object): void {
  const terraform = { required_providers: { consul: { source: PROVIDER } } };
  writeFileSync(join(directory, "main.tf.json"), JSON.stringify({ terraform, ...configuration }));
}

function configure(v: string, options: { optional: boolean }, more: object = {}): void {
  const resource = RESOURCES.map((row) => {
    const it = { ...row.required(v), ...(options.optional && row.optional?.(v)) };
    return [row.type, { ...BASE[row.type], it }];
  });
  write({ resource: Object.fromEntries(resource), ...more });
}

const typesOf = (resources: readonly Resource[]) => resources.map(({ type }) => type).sort();

/** Applies a plan, expects the next plan to be empty, and returns the types of the resources that were changed. */
async function converge(): Promise<string[]> {
  const plan = await tofu("apply", "-auto-approve");
  expect((await tofu("plan", "-concise")).split("Warning:")[0]).toContain("No changes.");
  return [...plan.matchAll(/^ {2}# (\w+)\.it (?:will|must) be (?!imported|read)/gm)].map(([, type]) => type).sort();
}

function stateOf(type: string, mode = "managed") {
  const { resources } = JSON.parse(readFileSync(join(directory, "terraform.tfstate"), "utf8"));
  return resources.find((row) => row.type === type && row.name === "it" && row.mode === mode).instances[0].attributes;
}

const named = (blocks: object) => Object.fromEntries(Object.entries(blocks).map(([type, it]) => [type, { it }]));

unlessMissing(missingPrograms("tofu") ?? (mirror ? undefined : "needs terraform-provider-consul")).describe(
  "OpenTofu",
  () => {
    beforeAll(async () => {
      const cluster = await startConsulCluster([]);
      cluster.token = (await cluster.json<{ SecretID: string }>("s1", "/v1/acl/bootstrap", { method: "PUT" })).SecretID;
      consul = await consulOf(cluster, "s1");
      directory = join(cluster.directory, "tofu");
      mkdirSync(directory);
      // Without a `direct` block, OpenTofu contacts no registry.
      writeFileSync(
        join(directory, "tofurc"),
        `provider_installation {\n filesystem_mirror { path = "${mirror}" }\n}\n`,
      );
      write({});
      await tofu("init");
    }, STEP_MS);
    afterAll(() => consul.stop());

    test("each resource of the provider is either tested or known to be unsupported", async () => {
      const { provider_schemas: schemas } = JSON.parse(await tofu("providers", "schema", "-json"));
      const all = Object.keys(schemas[PROVIDER].resource_schemas).sort();
      expect([...typesOf(RESOURCES), ...Object.keys(UNSUPPORTED)].sort()).toEqual(all);
    });

    test(
      "creates every resource",
      async () => {
        configure("a", { optional: true });
        expect(await converge()).toEqual(typesOf(RESOURCES));
      },
      STEP_MS,
    );

    test(
      "changes every resource",
      async () => {
        configure("b", { optional: true });
        expect(await converge()).toEqual(typesOf(RESOURCES));
      },
      STEP_MS,
    );

    test(
      "reads every data source",
      async () => {
        configure("b", { optional: true }, { data: named(DATA_SOURCES) });
        await tofu("apply", "-auto-approve");
        expect(stateOf("consul_keys", "data").var).toEqual({ single: "b" });
        expect(stateOf("consul_service_health", "data").results).toMatchObject([{ checks: [{ name: "b" }] }]);
        expect(stateOf("consul_agent_config", "data")).toMatchObject({ datacenter: "dc1", node_name: "s1" });
      },
      STEP_MS,
    );

    test(
      "imports what the provider can import, without a change",
      async () => {
        const importable = RESOURCES.filter((row) => row.importID);
        const blocks = importable.map(({ type, importID }) => ({ to: `${type}.it`, id: importID(stateOf(type).id) }));
        await tofu("state", "rm", ...blocks.map(({ to }) => to));
        configure("b", { optional: true }, { import: blocks });
        expect(await converge()).toEqual([]);
      },
      STEP_MS,
    );

    test(
      "creates again what was deleted from outside",
      async () => {
        configure("b", { optional: true });
        const deletable = RESOURCES.filter((row) => row.deletion);
        for (const { type, deletion } of deletable)
          expect(await consul.text(...deletion(stateOf(type).id))).toMatch(/^200/);
        expect(await converge()).toEqual(typesOf(deletable));
      },
      STEP_MS,
    );

    test(
      "empties the optional fields",
      async () => {
        configure("b", { optional: false });
        expect(await converge()).toEqual(typesOf(RESOURCES.filter((row) => row.optional)));
      },
      STEP_MS,
    );

    test(
      "destroys every resource",
      async () => {
        await tofu("destroy", "-auto-approve");
        const kinds = [
          "proxy-defaults",
          "service-defaults",
          "service-intentions",
          "service-resolver",
          "service-router",
          "service-splitter",
        ];
        const lists = [
          "acl/roles",
          "acl/auth-methods",
          "acl/binding-rules",
          "query",
          ...kinds.map((kind) => `config/${kind}`),
        ];
        for (const path of lists) expect([path, await consul.json(`GET /v1/${path}`)]).toEqual([path, []]);
        expect(await consul.json("GET /v1/catalog/nodes")).toMatchObject([{ Node: "s1" }]);
        expect(await consul.json("GET /v1/agent/services")).toEqual({});
        expect(await consul.text("GET /v1/kv/?keys")).toBe("404");
        // The built-in policies, and the anonymous and the bootstrap token.
        for (const path of ["policies", "tokens"]) expect(await consul.json(`GET /v1/acl/${path}`)).toHaveLength(2);
      },
      STEP_MS,
    );

    test(
      "says of every other resource that it is not supported",
      async () => {
        write({ resource: named(UNSUPPORTED) });
        const { output } = await run("apply", "-auto-approve");
        const errors = output
          .split(/^Error: /m)
          .slice(1)
          .map((error) => error.replaceAll(/\s+/g, " "));
        // This one uses Consul's experimental API below /api, where Steppe has no routes.
        expect(errors.filter((error) => !error.includes("is not supported"))).toEqual([
          expect.stringMatching(/ 404 .* with consul_config_entry_v2_exported_services/),
        ]);
        expect(errors).toHaveLength(Object.keys(UNSUPPORTED).length);
      },
      STEP_MS,
    );
  },
);
