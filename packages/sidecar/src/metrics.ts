import { createServer, type Server } from "node:http";
import type { Socket } from "node:net";

type Direction = "inbound" | "outbound";
/** `denied`: by an intention. `untrusted`: a bad certificate. `failed`: nothing accepted the connection. */
type Result = "connected" | "denied" | "untrusted" | "failed";

/** The traffic with one other service in one direction. */
interface Traffic {
  readonly labels: string;
  readonly results: Map<Result, number>;
  /** The application's side of each open connection. */
  readonly open: Set<Socket>;
  /** The bytes of closed connections. */
  sent: number;
  received: number;
}

const escapeLabel = (value: string): string => value.replace(/[\\"]/g, "\\$&").replaceAll("\n", "\\n");

/** Counts connections and bytes, and serves them in Prometheus's text format. */
export class Metrics {
  readonly #service: string;
  readonly #traffic = new Map<string, Traffic>();

  constructor(service: string) {
    this.#service = `service="${escapeLabel(service)}"`;
  }

  count(direction: Direction, peer: string, result: Result): void {
    const { results } = this.#trafficOf(direction, peer);
    results.set(result, (results.get(result) ?? 0) + 1);
  }

  /** Bytes are read from the socket's own counters, so that counting adds no work for each chunk. */
  track(direction: Direction, peer: string, application: Socket): void {
    this.count(direction, peer, "connected");
    if (application.destroyed) return;
    const traffic = this.#trafficOf(direction, peer);
    traffic.open.add(application);
    application.once("close", () => {
      traffic.open.delete(application);
      traffic.sent += application.bytesRead;
      traffic.received += application.bytesWritten;
    });
  }

  get openConnections(): number {
    return [...this.#traffic.values()].reduce((sum, { open }) => sum + open.size, 0);
  }

  /** Every path gets the page: Envoy's users scrape `/metrics` or `/stats/prometheus`. */
  createServer(gauges: () => { instances: Iterable<[string, number]>; expiryMs: number }): Server {
    return createServer((_request, response) => {
      const { instances, expiryMs } = gauges();
      response.writeHead(200, { "Content-Type": "text/plain; version=0.0.4" }).end(this.#render(instances, expiryMs));
    });
  }

  #render(instances: Iterable<[string, number]>, expiryMs: number): string {
    const all = [...this.#traffic.values()];
    const each = (value: (traffic: Traffic) => number): Sample[] => all.map((one) => [one.labels, value(one)]);
    const ofOpen = (open: Set<Socket>, field: "bytesRead" | "bytesWritten"): number =>
      [...open].reduce((sum, socket) => sum + socket[field], 0);
    return [
      family(
        "connections_total",
        "Connections, by their result.",
        all.flatMap(({ labels, results }) =>
          [...results].map(([result, count]): Sample => [`${labels},result="${result}"`, count]),
        ),
      ),
      family(
        "open_connections",
        "Connections that are open.",
        each(({ open }) => open.size),
      ),
      family(
        "sent_bytes_total",
        "Bytes from the application to the peer.",
        each(({ sent, open }) => sent + ofOpen(open, "bytesRead")),
      ),
      family(
        "received_bytes_total",
        "Bytes from the peer to the application.",
        each(({ received, open }) => received + ofOpen(open, "bytesWritten")),
      ),
      family(
        "upstream_instances",
        "Healthy instances of an upstream.",
        [...instances].map(([peer, count]) => [`${this.#service},peer="${escapeLabel(peer)}"`, count]),
      ),
      family("certificate_expiry_timestamp_seconds", "When the service's certificate expires.", [
        [this.#service, expiryMs / 1000],
      ]),
    ].join("");
  }

  #trafficOf(direction: Direction, peer: string): Traffic {
    const labels = `${this.#service},direction="${direction}",peer="${escapeLabel(peer)}"`;
    let traffic = this.#traffic.get(labels);
    if (!traffic) {
      traffic = { labels, results: new Map(), open: new Set(), sent: 0, received: 0 };
      this.#traffic.set(labels, traffic);
    }
    return traffic;
  }
}

type Sample = readonly [labels: string, value: number];

function family(suffix: string, help: string, samples: readonly Sample[]): string {
  const name = `steppe_sidecar_${suffix}`;
  const type = suffix.endsWith("_total") ? "counter" : "gauge";
  const lines = samples.map(([labels, value]) => `${name}{${labels}} ${value}\n`);
  return `# HELP ${name} ${help}\n# TYPE ${name} ${type}\n${lines.join("")}`;
}
