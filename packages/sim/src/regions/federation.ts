// Several simulated clusters in one world, and the links between them.
import { bodyText, makeRequest, type RegionCalls } from "@steppe/pipeline";
import { inBackground, must, type Random } from "@steppe/shared";
import { LOG_VERSION } from "@steppe/state";

import { exponential } from "../faults.js";
import type { SimulatedProcess } from "../process.js";
import { chance, pick } from "../product/steps/choices.js";
import type { Story } from "../product/story/story.js";
import { Site, type SiteObserver } from "../releases/site.js";
import type { World } from "../world.js";
import type { RegionScript, Round } from "./script.js";

type RegionCall = Parameters<RegionCalls["call"]>[1];

const CALL_TIMEOUT_MS = 10_000;
const LINK_DELAY_MS = 40;
const LEADER_DOWN_MS = 4000;
const OLDER_LOG_VERSION = 7;
const LOOP_TOKEN = "the token of the loops";

export class Federation {
  /** The regions that are not retired. */
  names: readonly string[];
  readonly #sites = new Map<string, Site>();
  readonly #random: Random;
  #fault: Omit<Round, "steps"> | undefined;
  #messages = 0;

  constructor(
    private readonly world: World,
    private readonly story: Story,
    script: RegionScript,
    observerOf: (region: string) => SiteObserver,
  ) {
    this.names = script.regions;
    this.#random = world.randomFor("links");
    for (const name of script.regions) {
      const regionOf = (process: SimulatedProcess) => ({
        name,
        token: LOOP_TOKEN,
        calls: { names: () => this.names, call: (to: string, call: RegionCall) => this.#call(process, name, to, call) },
      });
      const logVersion = name === script.older ? OLDER_LOG_VERSION : LOG_VERSION;
      const options = { region: { name, forServer: regionOf }, logVersion };
      this.#sites.set(name, new Site(world, name === script.large ? 3 : 1, observerOf(name), undefined, options));
    }
  }

  site(region: string): Site {
    return must(this.#sites.get(region), `there is a region ${region}`);
  }

  observe(): void {
    for (const { servers } of this.#sites.values()) servers.observe();
  }

  arm(fault: Omit<Round, "steps">): void {
    this.#fault = fault;
    this.#messages = -1;
    this.#countMessage();
  }

  heal(): void {
    this.story.tell("the faults end");
    this.#fault = undefined;
  }

  retire(region: string): void {
    this.story.tell(`${region} is lost for good, and is retired`);
    const { servers, nodes } = this.site(region);
    for (const server of servers.all) server.crash("killed");
    for (const machine of nodes.machines) nodes.powerOff(machine);
    this.names = this.names.filter((name) => name !== region);
  }

  #countMessage(): void {
    if (++this.#messages !== this.#fault?.afterMessages || this.#fault.fault === "none") return;
    const { fault, victim } = this.#fault;
    this.story.tell(`${fault} at ${victim}`);
    const { leader } = this.site(victim).servers;
    if (fault !== "leader change" || !leader) return;
    this.world.after(exponential(this.#random, 5), () => leader.crash("killed"));
    this.world.after(LEADER_DOWN_MS, () => leader.start());
  }

  #isLost(ends: readonly string[], isResponse: boolean): boolean {
    if (!this.#fault || this.#messages < this.#fault.afterMessages) return false;
    const { fault, victim } = this.#fault;
    if (!ends.includes(victim)) return false;
    if (fault === "lost responses") return isResponse && chance(this.#random, 0.4);
    // In a partition a third region still reaches both sides.
    return (
      fault === "isolation" || (fault === "partition" && ends.includes(this.names.find((one) => one !== victim) ?? ""))
    );
  }

  #call(caller: SimulatedProcess, from: string, to: string, call: RegionCall): ReturnType<RegionCalls["call"]> {
    const { method = "GET", url, token } = call;
    if (token === LOOP_TOKEN && method !== "GET")
      this.story.broken("loops only read other regions", `${method} ${url}`);
    const body = call.body === undefined ? undefined : Buffer.from(JSON.stringify(call.body));
    // A message outlives its sender.
    const travel = (isResponse: boolean, onArrival: () => void): void =>
      void this.world.after(exponential(this.#random, LINK_DELAY_MS), () => {
        if (!this.#isLost([from, to], isResponse)) onArrival();
        if (method !== "GET") this.#countMessage();
      });
    return new Promise((resolve, reject) => {
      const timeout = caller.after(CALL_TIMEOUT_MS, () => reject(new Error(`region ${to} does not answer`)));
      travel(false, () => {
        const { servers } = this.site(to);
        const program = servers.programOf(pick(this.#random, servers.all));
        const apis = program?.parts?.apis;
        if (!program || !apis) return void caller.after(0, () => reject(new Error("connection refused")));
        const serve = async (): Promise<void> => {
          const request = makeRequest({ method, url: `${url}&region=${to}`, headers: {}, body });
          const response = await (apis.find(request.path)?.(request) ?? apis.notFound(request.path));
          const result = { status: response.status, text: await bodyText(response, Infinity), index: 0 };
          if (program.opened.process.alive)
            travel(true, () => caller.after(0, () => (timeout.clear(), resolve(result))));
        };
        program.opened.process.after(0, () => inBackground(serve()));
      });
    });
  }
}
