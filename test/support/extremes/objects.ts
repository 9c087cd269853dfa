import { randomUUID } from "node:crypto";

import { NotYet, until } from "../until.js";
import { Job } from "./examples.js";
import { makeRequest, type Request } from "./requests.js";

export type Send = (request: Request, secret?: string) => Promise<{ status: number; text: string }>;

interface Kind {
  /** The endpoint that creates or lists one. */
  readonly by: string;
  /** In place of that endpoint's example. */
  readonly body?: unknown;
  readonly path?: string;
  /** Objects that must exist, though the request does not name them. */
  readonly needs?: string;
  /** The field of the answer that has its ID, or else the ID itself. */
  readonly field?: string;
  readonly id?: string;
}

const job = (id: string, more: object): Kind => ({
  by: "http registerJob",
  id,
  body: { Job: { ...Job, ID: id, ...more } },
});
const batch = {
  Type: "batch",
  Datacenters: ["none"],
  TaskGroups: [{ Name: "g", Tasks: [{ Name: "t", Driver: "mock_driver" }] }],
};
const Constraints = [{ LTarget: "${node.unique.id}", RTarget: "<node>", Operand: "=" }];

const KINDS: Readonly<Record<string, Kind>> = {
  job: job("a", {}),
  batch: job("batch", batch),
  parameterized: job("parameterized", { ...batch, ParameterizedJob: { MetaOptional: ["k"] } }),
  periodic: job("periodic", { ...batch, Periodic: { Spec: "@yearly", SpecType: "cron" } }),
  pinned: job("pinned", { TaskGroups: batch.TaskGroups, Datacenters: ["silent"], Constraints }),
  node: { by: "http registerNode", id: "<new>" },
  allocation: { by: "http getJob", path: "/v1/job/<pinned>/allocations", field: "ID" },
  deployment: { by: "http getJob", path: "/v1/allocation/<allocation>", field: "DeploymentID" },
  policy: { by: "http putAclPolicy", id: "a" },
  role: { by: "http createAclRole", field: "ID" },
  token: { by: "http createAclToken", field: "AccessorID" },
  method: { by: "http createAuthMethod", id: "<new>" },
  rule: { by: "http createBindingRule", field: "ID" },
  catalogNode: { by: "consul registerEntity", id: "a" },
  session: { by: "consul createSession", field: "ID" },
  query: { by: "consul createQuery", field: "ID" },
  consulPolicy: { by: "consul createConsulPolicy", field: "ID" },
  consulRole: { by: "consul createConsulRole", field: "ID" },
  consulToken: { by: "consul createConsulToken", field: "AccessorID" },
  consulMethod: { by: "consul createConsulAuthMethod", id: "<new>" },
  consulRule: { by: "consul createConsulBindingRule", field: "ID" },
  host: { by: "controller registerHost", field: "hostID" },
  engine: { by: "controller createEngine", field: "engineID" },
  build: { by: "controller createBuild", field: "buildID" },
  launch: { by: "http getJob", needs: "<host> <build>", path: "/v1/job/<engine>/allocations", field: "ID" },
  instance: { by: "controller registerInstance", field: "engineInstanceID" },
  work: { by: "controller submitWork", field: "result" },
};

const readField = (json: string, field: string): string | undefined =>
  new RegExp(`"${field}":\\[?"([^"]+)`).exec(json)?.[1];

/** The objects that one request is about. Each is created when the request first names its kind. */
export class Objects {
  readonly #send: Send;
  readonly #ids = new Map<string, string>();
  /** The tokens of hosts and engine instances, by kind. */
  readonly #secrets = new Map<string, string | undefined>();

  constructor(send: Send) {
    this.#send = send;
  }

  /** Replaces each `<kind>` with an ID. */
  async fill(request: Request, fresh: string = randomUUID()): Promise<Request> {
    let text = JSON.stringify(request).replaceAll("<new>", fresh);
    for (const [name, kind] of Object.entries(KINDS))
      if (text.includes(`<${name}>`))
        text = text.replaceAll(`<${name}>`, this.#ids.get(name) ?? (await this.#create(name, kind)));
    return JSON.parse(text) as Request;
  }

  /** Sends it with the token of its host or instance, if the endpoint wants that. */
  send(request: Request): ReturnType<Send> {
    return this.#send(request, this.#secrets.get(request.capability));
  }

  async #create(name: string, { by, field = "", id, ...own }: Kind): Promise<string> {
    const found = await until(
      async () => {
        const fresh = randomUUID();
        const { status, text } = await this.send(await this.fill({ ...makeRequest(by), ...own }, fresh));
        if (status >= 300) throw new NotYet(`${status} ${text}`);
        this.#secrets.set(name, readField(text, "(?:host|engineInstance)Token"));
        return id?.replace("<new>", fresh) ?? readField(text, field);
      },
      `an object of the kind ${name}`,
      60_000,
    );
    this.#ids.set(name, found);
    return found;
  }
}
