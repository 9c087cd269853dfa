// Real services, and a client that calls them while they are switched.
import { once } from "node:events";
import { connect } from "node:net";

import { sleep, systemClock } from "@steppe/shared";

import type { Target } from "../target.js";
import { SECOND_NS } from "./clusters.js";

const SERVER = `my $s = IO::Socket::INET->new(LocalAddr => "127.0.0.1", LocalPort => shift, Listen => 64, ReuseAddr => 1) or die $!;
  $SIG{PIPE} = "IGNORE"; while (my $c = $s->accept) { print $c "ok"; close $c }`;
const WAIT = `my $p = shift; select(undef, undef, undef, 0.05) until IO::Socket::INET->new("127.0.0.1:$p")`;
const Resources = { CPU: 10, MemoryMB: 16 };

/**
 * A service of two instances, without a `shutdown_delay`. A cluster's own catalog lists an instance as soon as its task
 * has started, in any deployment. So the service belongs to a task that starts only when the server listens.
 */
export function serviceJob(ID: string) {
  const perl = (Name: string, code: string, Sidecar: boolean) => {
    const Config = { command: "/usr/bin/perl", args: ["-MIO::Socket::INET", "-e", code, "${NOMAD_PORT_tcp}"] };
    return { Name, Driver: "raw_exec", Config, Resources, Lifecycle: { Hook: "prestart", Sidecar } };
  };
  const Checks = [{ Name: "up", Type: "tcp", Interval: SECOND_NS, Timeout: 10 * SECOND_NS }];
  const Services = [{ Name: ID, Provider: "nomad", PortLabel: "tcp", Tags: ["a"], Checks }];
  const main = { Name: "main", Driver: "mock_driver", Config: { run_for: "1h" }, Resources, Services };
  const group = {
    Name: "g",
    Count: 2,
    Networks: [{ DynamicPorts: [{ Label: "tcp" }] }],
    Update: { MinHealthyTime: SECOND_NS / 10, MaxParallel: 2 },
    Tasks: [perl("server", SERVER, true), perl("wait", WAIT, false), main],
  };
  return { ID, Datacenters: ["*"], TaskGroups: [group] };
}

/** Looks each service up in each cluster and calls its instances in turn, without retries, until it is stopped. */
export function startCalls(clusters: Readonly<Record<string, Target>>, services: readonly string[]) {
  const result = { calls: 0, failures: [] as string[] };
  let isStopped = false;
  async function call(cluster: Target, service: string, round: number): Promise<void> {
    const instances = await cluster.json<{ Address: string; Port: number }[]>(`GET /v1/service/${service}`);
    const instance = instances[round % instances.length];
    if (instance === undefined) throw new Error("no instance is listed");
    const socket = connect(instance.Port, instance.Address);
    await once(socket, "data").finally(() => socket.destroy());
  }
  const loops = Object.entries(clusters).map(async ([name, cluster]) => {
    for (let round = 0; !isStopped; round++) {
      for (const service of services) {
        result.calls++;
        await call(cluster, service, round).catch((error) => result.failures.push(`${service} in ${name}: ${error}`));
      }
      await sleep(systemClock, 20 * services.length);
    }
  });
  const stop = async () => {
    isStopped = true;
    await Promise.all(loops);
    return result;
  };
  return { stop, [Symbol.asyncDispose]: async () => void (await stop()) };
}

/** The launch times of a periodic job's children, in seconds. */
export async function launchesOf(cluster: Target, id: string): Promise<number[]> {
  const jobs = await cluster.json<{ ID: string }[]>(`GET /v1/jobs?prefix=${id}/periodic-`);
  return jobs.map(({ ID }) => Number(ID.split("-").at(-1)));
}
