import { createServer, type Socket } from "node:net";

import { BACKGROUND, inBackground, type Timer } from "@steppe/shared";
import {
  AGENT_SOCKET,
  type DnsMessage,
  readMessages,
  sendMessage,
  type SidecarReport,
  type SidecarSettings,
} from "@steppe/sidecar";
import { type Service, sidecarProxyOf } from "@steppe/structs";

import { listenInDirectory } from "../../directory/task-socket.js";
import type { AllocationContext, TaskContext, TaskHook } from "../hook.js";
import type { NodeContext } from "../node-context.js";
import { queryCatalog } from "./catalog-dns.js";
import type { Delivered, MeshWatch, Subscriber } from "./mesh-watch.js";
import { proxySettings } from "./proxy-settings.js";
import { redirectTraffic, transparentSettings } from "./transparent-proxy.js";

const REPORT_CHARACTERS_MAX = 1024 * 1024;
const SERVICE_NAME = /^[\w.-]{1,256}$/;
/** How many services a transparent proxy may follow. */
const UPSTREAMS_MAX = 1_024;
/** How many DNS queries of one proxy may be pending. */
const DNS_QUERIES_MAX = 256;
/** How often a proxy is checked for something to tell the user. */
const EXPLAIN_INTERVAL_MS = 5_000;

/** Serves the socket of one sidecar or gateway, and pushes to it what the servers say about its service. */
export class ProxyHook implements TaskHook, Subscriber {
  readonly name = "mesh";
  readonly service: string;
  readonly namespace: string;
  readonly needsIntentions: boolean;
  readonly needsVirtualAddresses: boolean;
  readonly upstreams = new Set<string>();
  /** The proxy is connected and has opened its listeners. */
  ready = false;
  readonly #node: NodeContext;
  readonly #watch: MeshWatch;
  readonly #allocation: AllocationContext;
  readonly #task: TaskContext;
  readonly #definition: Service;
  readonly #onReadyChange: () => void;
  #settings: SidecarSettings | undefined;
  #proxy: { readonly socket: Socket; readonly delivered: Delivered } | undefined;
  #closeListener: (() => void) | undefined;
  #explainTimer: Timer | undefined;
  #explained = "";
  #dnsQueries = 0;

  constructor(
    node: NodeContext,
    watch: MeshWatch,
    allocation: AllocationContext,
    task: TaskContext,
    service: Service,
    onReadyChange: () => void,
  ) {
    this.#node = node;
    this.#watch = watch;
    this.#allocation = allocation;
    this.#task = task;
    this.#definition = service;
    this.#onReadyChange = onReadyChange;
    this.service = service.Name;
    this.namespace = allocation.allocation.Namespace;
    this.needsIntentions = Boolean(service.Connect?.SidecarService);
    this.needsVirtualAddresses = Boolean(sidecarProxyOf(service)?.TransparentProxy);
  }

  async ensure(): Promise<void> {
    const { allocation, environment, directory, running } = this.#task;
    const transparent = sidecarProxyOf(this.#definition)?.TransparentProxy;
    this.#settings = {
      ...proxySettings(allocation, this.#definition, (text) => environment.interpolate(text)),
      transparent: transparent
        ? await transparentSettings(transparent, directory.resolverFile, this.#node.catalogDns?.domain)
        : undefined,
    };
    if (!this.#isListening) await this.#listen(this.#settings);
    if (transparent && !running) await redirectTraffic(transparent, this.#allocation, environment, this.#node.networks);
  }

  get #isListening(): boolean {
    return this.#closeListener !== undefined;
  }

  async #listen(settings: SidecarSettings): Promise<void> {
    const server = createServer((socket) => this.#accept(socket));
    this.#closeListener = await listenInDirectory(server, this.#task.directories.secrets, AGENT_SOCKET);
    for (const { service } of settings.upstreams) this.upstreams.add(service);
    this.#watch.subscribe(this);
    this.#explainTimer = this.#node.clock.every(EXPLAIN_INTERVAL_MS, () => this.#explain(), BACKGROUND);
    this.onChange();
  }

  stop(): void {
    this.#watch.unsubscribe(this);
    this.#explainTimer?.clear();
    const proxy = this.#proxy;
    this.#proxy = undefined;
    proxy?.socket.destroy();
    this.#closeListener?.();
    this.#closeListener = undefined;
  }

  onChange(): void {
    // Back-pressure: a proxy that does not read gets only the newest state, after `drain`.
    if (!this.#proxy || !this.#isListening || this.#proxy.socket.writableNeedDrain) return;
    const news = this.#watch.news(this, this.#proxy.delivered);
    if (Object.keys(news).length > 0) sendMessage(this.#proxy.socket, news);
  }

  #accept(socket: Socket): void {
    this.#proxy?.socket.destroy();
    this.#proxy = { socket, delivered: new Map() };
    // The proxy connects again by itself, and its task's runner reports if it has exited.
    socket.on("error", () => undefined);
    socket.on("drain", () => this.onChange());
    socket.on("close", () => {
      if (this.#proxy?.socket !== socket) return;
      this.#proxy = undefined;
      this.#setReady(false);
    });
    readMessages(socket.unref(), REPORT_CHARACTERS_MAX, (report) => this.#receive(report));
    if (this.#settings) sendMessage(socket, { settings: this.#settings });
    this.onChange();
  }

  #receive({ ready, watch = [], dnsQuery }: SidecarReport): void {
    if (dnsQuery) return inBackground(this.#resolve(dnsQuery));
    if (ready) this.#setReady(true);
    if (!this.needsVirtualAddresses || !this.#isListening) return;
    for (const service of watch)
      if (this.upstreams.size < UPSTREAMS_MAX && SERVICE_NAME.test(service)) this.upstreams.add(String(service));
    this.#watch.subscribe(this);
    this.onChange();
  }

  async #resolve({ id, data }: DnsMessage): Promise<void> {
    const { catalogDns, clock } = this.#node;
    const socket = this.#proxy?.socket;
    if (!catalogDns || !socket || socket.writableNeedDrain || this.#dnsQueries >= DNS_QUERIES_MAX) return;
    const query = Buffer.from(data, "base64");
    this.#dnsQueries++;
    const response = await queryCatalog(catalogDns, query, clock).finally(() => this.#dnsQueries--);
    if (response) sendMessage(socket, { dnsResponse: { id, data: response.toString("base64") } });
  }

  #setReady(ready: boolean): void {
    if (this.ready === ready) return;
    this.ready = ready;
    this.#onReadyChange();
  }

  #explain(): void {
    const missing = this.ready ? undefined : this.#watch.missing(this);
    const message = missing === undefined ? this.#watch.warnings(this).join("; ") : `The proxy waits for ${missing}`;
    if (message !== "" && message !== this.#explained)
      this.#task.emit({ Type: "Mesh", Message: message, DisplayMessage: message, Details: { message } });
    this.#explained = message;
  }
}
