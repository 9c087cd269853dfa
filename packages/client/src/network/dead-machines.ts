import { probeMachine } from "@steppe/probes";

/** An instance on a node that has stopped sending heartbeats. */
export interface Suspect {
  readonly address: string;
  /** Where its machine is probed. Suspects with the same place share one probe. */
  readonly host: string;
  readonly port: number;
  /** An earlier probe has failed, and need not be repeated. */
  readonly isKnownDead: boolean;
}

/**
 * The addresses of the suspects that this node cannot reach either, sorted. The servers' word is not enough, because a
 * machine still serves while its agent is away, or while only the servers cannot reach it.
 */
export async function findDeadAddresses(suspects: readonly Suspect[], timeoutMs: number): Promise<string[]> {
  const probes = [...Map.groupBy(suspects, ({ host, port }) => `${host} ${port}`).values()].map(async (alike) => {
    const [first] = alike;
    if (!first || alike.some(({ isKnownDead }) => isKnownDead)) return alike;
    return (await probeMachine(first.host, first.port, timeoutMs)) ? [] : alike;
  });
  return [...new Set((await Promise.all(probes)).flat().map(({ address }) => address))].sort();
}
