// Releases of Compose projects with one service, whose images have real database servers.
import { execFileSync } from "node:child_process";
import { existsSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { afterAll, beforeAll, expect } from "@jest/globals";

import { ROOT } from "../manual/blocks.js";
import { missingPrograms } from "../prerequisite.js";
import { notYet, until } from "../until.js";
import { DockerMachine, missingForDockerMachine } from "./docker-machine.js";

const QUICK = "deploy: { update_config: { monitor: 2s }, restart_policy: { delay: 200ms } }";
const REDIS = 'mkdir -p $PLACE; exec redis-server --enable-protected-configs local --dir $PLACE --save "$SAVE"';

const hasPrograms = ["/usr/lib/postgresql", "/var/cache/steppe-tests/brokers"].every(existsSync);
export const missingForDatabases =
  missingForDockerMachine ||
  missingPrograms("restic") ||
  (hasPrograms ? undefined : "PostgreSQL or Redis is missing: run .ci/install");

/** Starts a machine for the enclosing `describe`, with the image `redis:7`. `addImage` can also use `archives`. */
export function databaseReleases(...archives: string[]) {
  const machine = new DockerMachine();

  function write(name: string, keys: string, volume = "{}"): void {
    const services = `services:\n  ${name}: { ${keys}, ${QUICK} }`;
    writeFileSync(machine.path("compose.yaml"), `name: ${name}\n${services}\nvolumes: { data: ${volume} }\n`);
  }

  async function run(name: string, keys: string, code: number, ...flags: string[]): Promise<string> {
    write(name, keys);
    const outcome = await machine.steppe(["job run", ...flags, "compose.yaml"].join(" "));
    expect(`${outcome.output}exit code ${outcome.code}`).toMatch(new RegExp(`exit code ${code}$`));
    return outcome.output;
  }

  const inside = (service: string, ...command: string[]): string =>
    machine.docker("exec", machine.containers(service)[0], ...command).trim();
  const read = async (path: string): Promise<string> => (await machine.steppe(`operator api /v1/${path}`)).output;
  const untilResponse = (path: string, pattern: RegExp): Promise<unknown> =>
    until(() => read(path).then((text) => pattern.test(text) || notYet(text)), `${path} with ${pattern}`);

  function addImage(archive: string, name: string, script: string, ...lines: string[]): void {
    const changes = [`CMD ${JSON.stringify(["sh", "-ec", script])}`, ...lines].flatMap((line) => ["--change", line]);
    machine.docker("import", ...changes, join(machine.directory, `${archive}.tar`), name);
  }

  beforeAll(async () => {
    await machine.start();
    execFileSync(join(ROOT, "test/support/machines/build-images.sh"), [machine.directory, "redis", ...archives]);
    addImage("redis", "redis:7", REDIS, "VOLUME /data");
  });
  afterAll(() => machine.stop());

  return { machine, write, run, inside, read, untilResponse, addImage };
}
