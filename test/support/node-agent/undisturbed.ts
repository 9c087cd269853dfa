// Jobs that a restart of their agent used to disturb, and what must hold for each afterwards.
import { expect } from "@jest/globals";

import { until } from "../until.js";
import { block, IDLE, type Machine, NO_ATTEMPTS, template, valueOf } from "./machine.js";

interface Undisturbed {
  /** The blocks of the task, whose name is also its job's. */
  readonly blocks: string;
  readonly script?: string;
  readonly check?: (machine: Machine) => Promise<void>;
}

const service = (name: string, tag: string): string => block("service", { name, provider: "nomad", tags: [tag] });
const secret = (provider: string, path: string): string => block('secret "db"', { provider, path });
const follower = template("local/follows", valueOf("probe"), { change_mode: "noop" });

export const UNDISTURBED = {
  tags: {
    blocks: template("local/env", `DOMAIN=${valueOf("domain")}`, { env: true }) + service("tags", "host=${DOMAIN}"),
    check: async (machine) => expect(await machine.tags("tags")).toEqual(["host=example.org"]),
  },
  token: {
    blocks:
      block("identity", { env: true }) + template("secrets/config", `{{ env "NOMAD_TOKEN" }} ${valueOf("domain")}`),
  },
  once: {
    blocks: template("local/seed", valueOf("probe"), { once: true }),
    check: async (machine) => expect(await machine.read("once", "local/seed")).toBe("before"),
  },
  edited: {
    blocks: template("local/file", "rendered "),
    script: `printf edited >>local/file; ${IDLE}`,
    check: async (machine) => expect(await machine.read("edited", "local/file")).toBe("rendered edited"),
  },
  stamped: { blocks: template("local/file", `{{ timestamp "15:04:05.000" }} ${valueOf("domain")}`) },
  placeholder: {
    blocks: `vault {}
      ${secret("vault", "secret/data/db")}
      ${block("env", { PASSWORD: "${secret.db.password}" })}
      ${template("secrets/config", 'password = {{ env "PASSWORD" }}')}
      ${service("placeholder", "${secret.db.user}")}`,
    check: async (machine) => {
      expect(await machine.read("placeholder", "secrets/config")).toBe("password = marked-secret");
      expect(await machine.tags("placeholder")).toEqual(["admin"]);
    },
  },
  // Its variable is deleted while it runs.
  frozen: { blocks: secret("nomad", "nomad/jobs/deleted") },
} satisfies Record<string, Undisturbed>;

export type UndisturbedName = keyof typeof UNDISTURBED;

export async function runUndisturbed(machine: Machine, names: readonly UndisturbedName[]): Promise<void> {
  const values = { domain: "example.org", probe: "before", deleted: "x" };
  for (const [name, value] of Object.entries(values)) await machine.setVariable(name, value);
  await machine.send("PUT", "/v1/var/secret/db", { Items: { user: "admin", password: "marked-secret" } });
  await Promise.all(
    names.map((name) => {
      const { blocks, script }: Undisturbed = UNDISTURBED[name];
      return machine.run(name, NO_ATTEMPTS + machine.task(name, blocks + follower, script));
    }),
  );
  for (const name of ["tags", "placeholder"] as const)
    if (names.includes(name)) await until(async () => (await machine.tags(name)).length > 0, `the service ${name}`);
  await machine.send("DELETE", "/v1/var/nomad/jobs/deleted");
}

/** The task still follows its variable, and has not been restarted. */
export async function expectUndisturbed(machine: Machine, name: UndisturbedName): Promise<void> {
  // A restart that the first change came with has been reported by the time that the second has arrived.
  for (const value of [`${name} 1`, `${name} 2`]) {
    await machine.setVariable("probe", value);
    await machine.awaitContent(name, "local/follows", value);
  }
  await (UNDISTURBED[name] as Undisturbed).check?.(machine);
  const { State, Events } = await machine.awaitState(name, name);
  expect([State, Events?.filter(({ Type }) => Type.startsWith("Restart"))]).toEqual(["running", []]);
  expect(machine.lines(name)).toHaveLength(1);
}
