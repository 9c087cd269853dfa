import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { AclSystem } from "@steppe/access";
import { LoopRunner } from "@steppe/leader";
import { makeRequest, openAccess } from "@steppe/pipeline";
import { type Clock, systemClock } from "@steppe/shared";

import { TestServer } from "../../nomad/test/handlers/fixture.js";
import { ConsulApi } from "../src/consul-api.js";
import { statusError } from "../../../test/support/until.js";

export interface Answer {
  readonly status: number;
  readonly headers: Readonly<Record<string, string>>;
  readonly text: string;
}

/** The Consul-compatible API of one server whose log is a call. With `acl`, tokens are needed. */
export class TestConsul {
  readonly server: TestServer;
  readonly api: ConsulApi;
  /** The leader loops of the API. A test that needs them starts them. */
  readonly loops: LoopRunner;
  readonly #directory = mkdtempSync(join(tmpdir(), "steppe-consul-"));

  constructor(options: { acl?: boolean; scriptChecks?: boolean; checkUpdateIntervalMs?: number; clock?: Clock } = {}) {
    const { acl = false, clock = systemClock, ...settings } = options;
    this.server = new TestServer(clock, { acl });
    const { context, state } = this.server;
    const system = { state, clock: context.clock, raft: context.raft, verifier: context.identities };
    const nowhere = () => Promise.reject(new Error("not in this test"));
    this.api = new ConsulApi({
      ...{ context, access: acl ? new AclSystem(system) : openAccess, callLeader: nowhere, forwardToRegion: nowhere },
      ...{ directory: this.#directory, nodeName: "n1", address: "127.0.0.1", host: "127.0.0.1", port: 0 },
      ...settings,
    });
    this.loops = new LoopRunner(context, this.api.loops);
  }

  async ask(method: string, url: string, body?: unknown, token = ""): Promise<Answer> {
    const headers: Record<string, string> = token === "" ? {} : { "x-consul-token": token };
    const bytes = body === undefined ? undefined : Buffer.from(typeof body === "string" ? body : JSON.stringify(body));
    const request = makeRequest({ method, url, headers, ...(bytes === undefined ? {} : { body: bytes }) });
    const response = await this.api.pipeline.handle(request);
    const { body: sent } = response;
    const text = typeof sent === "string" || Buffer.isBuffer(sent) ? sent.toString() : "";
    if (text === "" && typeof sent === "object" && "destroy" in sent) sent.destroy();
    return { status: response.status, headers: response.headers, text };
  }

  /** The JSON of a successful answer. */
  async json<T>(method: string, url: string, body?: unknown, token = ""): Promise<T> {
    const answer = await this.ask(method, url, body, token);
    if (answer.status !== 200) throw statusError(`${method} ${url}`, answer.status, answer.text);
    return JSON.parse(answer.text) as T;
  }

  async stop(): Promise<void> {
    this.loops.stop();
    await this.api.stop();
    rmSync(this.#directory, { recursive: true, force: true });
  }
}
