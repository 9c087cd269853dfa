// The life of a job that uses every hook, and what must hold after each of its phases, however often the agent ends.
import { spawnSync } from "node:child_process";
import { createHash } from "node:crypto";
import { existsSync, readdirSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import { isDeepStrictEqual } from "node:util";

import { expect } from "@jest/globals";

import { listMountsIn } from "../leaks.mjs";
import { ROOT } from "../manual/blocks.js";
import { IS_SOAK } from "../search.js";
import { NotYet, PATIENCE_MS, until } from "../until.js";
import { MARKER } from "./job.js";
import type { RestartedNode } from "./restarted-node.js";

/** The soak tier ends the agent hundreds of times in one phase. */
const PHASE_MS = IS_SOAK ? 10 * PATIENCE_MS : 2 * PATIENCE_MS;
const digest = (text: string): string => createHash("md5").update(`${text}\n`).digest("hex").slice(0, 8);

export class Life {
  #id = "";
  #probes = 0;
  /** How often each task must have started. */
  readonly #starts = { init: 0, side: 0, main: 0, after: 0 };

  constructor(readonly node: RestartedNode) {}

  async start(): Promise<void> {
    this.node.enter("start");
    await this.node.submit({ tag: "first", generation: 1 });
    await this.#expectStarts("init", "side", "main");
    await this.#expectRegistered("host=one.test", "first");
    expect(this.#file("main/secrets/passwords")).toBe(`${MARKER}-of-variable ${MARKER}-of-vault`);
    expect(this.#file("main/local/edited")).toBe("rendered\nedited\n");
  }

  /** Everything that a task or its callers could notice. */
  async observe() {
    const { dataDir, cluster } = this.node;
    const files = ["main", "side"].flatMap((task) =>
      ["local", "secrets"].flatMap((part) =>
        readdirSync(this.#path(task, part))
          .map((name) => join(task, part, name))
          .filter((name) => statSync(this.#path(name)).isFile() && name !== "side/local/key")
          .map((name) => `${name} ${statSync(this.#path(name)).ino} ${this.#file(name)}`),
      ),
    );
    const states = (await cluster.awaitAllocation("all", "running")).TaskStates ?? {};
    const drivers = join(dataDir, "client/drivers", this.#id);
    const processes = Object.entries(states).map(([name, { Restarts }]) => {
      const file = join(drivers, name, "task");
      const pid = existsSync(file) ? readFileSync(file, "utf8").split(" ")[0] : "none";
      return `${name} ${pid} ${existsSync(`/proc/${pid}`)} ${Restarts}`;
    });
    const environments = [await this.#environmentOf("side"), await this.#environmentOf("main")];
    return { files, processes, environments, registrations: await this.#registrations() };
  }

  /** Restarts the agent while nothing else happens, by both signals, with and without all that it depends on. */
  async idle(): Promise<void> {
    const before = await this.observe();
    this.node.enter("idle");
    for (const signal of ["SIGTERM", "SIGKILL"] as const)
      for (const unreachable of [[], ["servers", "Vault", "Consul"]] as const) {
        await this.node.restart(signal, unreachable);
        await this.settle();
      }
    expect(await this.observe()).toEqual(before);
    await this.#expectStarts();
  }

  /** A change of a key arrives, so the agent has taken the tasks over, and reaches the servers and Consul. */
  async settle(): Promise<void> {
    const value = `probe ${++this.#probes}`;
    await this.node.consul.json("PUT /v1/kv/all/key", value);
    await this.#until(() => this.#file("side/local/key") === value, value);
  }

  /** A client keeps its last instances, and is not restarted, while their service is briefly away. */
  async missService(): Promise<void> {
    this.node.enter("absent service");
    await this.node.setOutsideService(false);
    await this.node.restart("SIGKILL", []);
    await this.settle();
    expect(this.#file("side/local/outside")).toBe("5432");
    await this.node.setOutsideService(true);
    await this.#expectStarts();
  }

  async changeWithSignal(): Promise<void> {
    this.node.enter("signal");
    await this.node.setVariable("backend", "second");
    await this.#until(() => this.node.notes("signals").length > 0, "the signal");
    await this.#until(() => this.#file("main/local/from-source") === "second", "the template with a source file");
    expect(new Set(this.node.notes("signals"))).toEqual(new Set(["second"]));
    expect(this.#file("main/local/once")).toBe("first");
    await this.#expectStarts();
  }

  async changeWithRestart(): Promise<void> {
    this.node.enter("restart");
    await this.node.setVariable("domain", "two.test");
    await this.#expectStarts("main");
    await this.#expectRegistered("host=two.test", "first");
    expect(this.#file("main/local/edited")).toBe("rendered\nedited\nedited\n");
  }

  /** The token and the template with its lease both ask for a restart. */
  async replaceVaultToken(): Promise<void> {
    const [token, lease, key] = ["vault_token", "lease", "key"].map((name) => this.#file(`main/secrets/${name}`));
    this.node.enter("new token");
    await this.node.restart("SIGKILL", [], () => this.node.vault.put("auth/token/revoke", { token }));
    await this.#expectStarts("main");
    expect(await this.node.vault.lookUp(this.#file("main/secrets/vault_token"))).toBeDefined();
    expect(this.#file("main/secrets/lease")).not.toBe(lease);
    expect(this.#file("main/secrets/key")).toBe(key);
  }

  async updateInPlace(): Promise<void> {
    this.node.enter("update");
    await this.node.submit({ tag: "second", generation: 1 });
    await this.#expectRegistered("host=two.test", "second");
    await this.#expectStarts();
  }

  async restartAll(): Promise<void> {
    const { node } = this;
    node.enter("");
    await node.restart("SIGTERM", []);
    await this.settle();
    // The agent may end before its response is sent, but only after it has accepted the request.
    await node.cluster.agents
      .request("n", `/v1/client/allocation/${this.#id}/restart`, { method: "PUT", body: { AllTasks: true } })
      .catch(() => undefined);
    await this.#expectStarts("init", "side", "main");
    await this.#expectRegistered("host=two.test", "second");
  }

  /** The tasks that ran start again in their allocation, although they have no restart attempts. */
  async shutDownMachine(): Promise<void> {
    const { node } = this;
    const id = this.#id;
    node.enter("");
    await node.restart("SIGTERM", []);
    await this.settle();
    await node.shutDown(async () => {
      expect(await node.cluster.get("/v1/nodes")).toMatchObject([{ SilentSince: expect.any(Number) }]);
      await this.#untilEqual(() => this.#registrations(), []);
      node.enter("start after a shutdown");
    });
    await this.#expectStarts("side", "main");
    await this.#expectRegistered("host=two.test", "second");
    expect(this.#id).toBe(id);
  }

  async replace(): Promise<void> {
    this.node.enter("replacement");
    await this.node.submit({ tag: "second", generation: 2 });
    await this.#expectStarts("after", "init", "side", "main");
    await this.#expectRegistered("host=two.test", "second");
    expect(this.#file("alloc/data/generations")).toBe(`${"1\n".repeat(this.#starts.main - 1)}2\n`);
  }

  async stop(): Promise<void> {
    const { cluster, dataDir } = this.node;
    this.node.enter("stop");
    await cluster.stop("all");
    this.#starts.after++;
    await this.#until(
      async () => (await this.#allocations()).every((one) => one.ClientStatus === "complete"),
      "its end",
    );
    expect(this.#countStarts()).toEqual(this.#starts);
    const ids = (await this.#allocations()).map(({ ID }) => ID);
    const left = async () => [
      ...(listMountsIn(dataDir) as string[]).filter((point) => ids.some((id) => point.includes(id))),
      ...readdirSync(join(dataDir, "client/secrets"))
        .filter((name) => ids.some((id) => name.startsWith(id)))
        .map((name) => `the record ${name}`),
      ...ids.map((id) => `/run/netns/${id}`).filter((file) => existsSync(file)),
      ...(await cluster.claims("data")).map((id) => `the claim of ${id}`),
      ...(await this.#registrations()),
    ];
    await this.#untilEqual(left, []);
    this.expectNoSecretOnDisk();
  }

  /** Searches what would be left after a power failure: the files of the node that are not in memory. */
  expectNoSecretOnDisk(): void {
    const patterns = [MARKER, "PRIVATE KEY", "hvs\\.", "eyJ.*\\.eyJ"].flatMap((pattern) => ["-e", pattern]);
    const onDisk = [
      "-xdev",
      "-type",
      "f",
      "!",
      "-name",
      "node-identity.jwt",
      "-exec",
      "grep",
      "-l",
      ...patterns,
      "{}",
      "+",
    ];
    expect(spawnSync("find", [this.node.dataDir, ...onDisk], { encoding: "utf8" }).stdout).toBe("");
  }

  /** Waits for one more start of each of these tasks. No other may have started, and `main` has the latest values. */
  async #expectStarts(...names: ("init" | "side" | "main" | "after")[]): Promise<void> {
    for (const name of names) this.#starts[name]++;
    await this.#until(
      async () => {
        const failed = (await this.#allocations()).find(({ ClientStatus }) => ClientStatus === "failed");
        if (failed)
          throw new Error(
            JSON.stringify(failed.TaskStates, ["Events", "DisplayMessage", ...Object.keys(failed.TaskStates)], 1),
          );
        return names.every((name) => this.#countStarts()[name] >= this.#starts[name]);
      },
      `starts of ${names.join(", ")}`,
    );
    this.#id = (await this.#allocations()).find(({ DesiredStatus }) => DesiredStatus === "run")!.ID;
    await this.settle();
    expect(this.#countStarts()).toEqual(this.#starts);
    const given = ["vault_token", "lease"].map((name) => digest(this.#file(`main/secrets/${name}`)));
    const domain = this.#file("main/secrets/env").replace("DOMAIN=", "");
    expect(this.node.notes("starts").findLast((line) => line.startsWith("main"))).toBe(
      `main ${domain} ${given.join(" ")}`,
    );
  }

  #countStarts() {
    const count = (name: string) => this.node.notes("starts").filter((line) => line.split(" ")[0] === name).length;
    return { init: count("init"), side: count("side"), main: count("main"), after: count("after") };
  }

  #expectRegistered(ofTask: string, ofGroup: string): Promise<void> {
    const tags = async () => (await this.#registrations()).map(({ ID, Tags }) => [ID.includes(this.#id), Tags]);
    return this.#untilEqual(tags, [
      [true, [ofTask]],
      [true, [ofGroup, "from-init"]],
    ]);
  }

  /** A service that was removed and registered again has another `CreateIndex`. */
  async #registrations() {
    const own = (await this.node.cluster.get<Row[] | null>("/v1/service/main")) ?? [];
    const inConsul = await this.node.consul.json<Row[]>("GET /v1/catalog/service/all");
    return [
      ...own.map(({ ID, Tags, Port, CreateIndex }) => ({ ID, Tags, Port, CreateIndex })),
      ...inConsul.map((row) => ({
        ID: row.ServiceID,
        Tags: row.ServiceTags,
        Port: row.ServicePort,
        CreateIndex: row.CreateIndex,
      })),
    ];
  }

  /** What a command in the task gets, such as `pre_stop` or a script check. */
  #environmentOf(task: string): Promise<string[]> {
    const address = `-address=http://${this.node.cluster.agents.agent("s").http}`;
    const words = ["alloc", "exec", address, `-task=${task}`, "-i=false", "-t=false", this.#id, "env"];
    return this.#until(() => {
      const { stdout, stderr, status } = spawnSync(join(ROOT, "packages/cli/bin/steppe.js"), words, {
        encoding: "utf8",
      });
      if (status !== 0 || !stdout.includes("NOMAD_ALLOC_ID")) throw new NotYet(stderr);
      return stdout.split("\n").sort();
    }, `the environment of ${task}`);
  }

  #allocations() {
    return this.node.cluster.get<Row[]>("/v1/job/all/allocations");
  }

  async #untilEqual(read: () => Promise<unknown>, expected: unknown): Promise<void> {
    await this.#until(async () => {
      const text = JSON.stringify(await read());
      if (!isDeepStrictEqual(JSON.parse(text), expected)) throw new NotYet(text);
      return true;
    }, JSON.stringify(expected));
  }

  #until<T>(check: () => T | Promise<T>, what: string) {
    return until(check, what, PHASE_MS);
  }

  #path(...names: string[]): string {
    return join(this.node.dataDir, "alloc", this.#id, ...names);
  }

  #file(name: string): string {
    return readFileSync(this.#path(name), "utf8");
  }
}

// eslint-disable-next-line @typescript-eslint/no-explicit-any
type Row = Record<string, any>;

/** The phases from a running job to its end. */
export async function liveOn(life: Life): Promise<void> {
  await life.changeWithSignal();
  await life.changeWithRestart();
  await life.replaceVaultToken();
  await life.updateInPlace();
  await life.restartAll();
  await life.replace();
  // It comes last, because the mock CSI plugin forgets its volumes when it stops.
  await life.shutDownMachine();
  await life.stop();
}
