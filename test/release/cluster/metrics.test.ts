import { expect, test } from "@jest/globals";

import { missingPrograms, unlessMissing } from "../../support/prerequisite.js";
import { until } from "../../support/until.js";
import { runWorkload, scrape, type Series } from "../../support/peers/metrics-workload.js";
import { startPeer } from "../../support/peers/peer.js";
import { startSingleAgent, type Target } from "../../support/peers/target.js";

/** The metrics that docs/reference/compatibility.md says Steppe lacks. */
const ABSENT = {
  "Go's runtime": /^(go_|process_(network|virtual_memory_max)|nomad_runtime_(?!alloc_bytes|sys_bytes))/,
  "Serf and memberlist": /^nomad_(serf|memberlist)_/,
  "RPC calls": /^nomad_nomad_(rpc|acl|alloc|client|eval|job(?!_status|_summary)|worker(?!_invoke_scheduler))_/,
  "the state machine, the log's store and the leader's steps":
    /^nomad_(nomad_(fsm|leader)_|raft_(boltdb|barrier|commitNumLogs|fsm|thread|transition|leader_(dispatch|oldest)))/,
  "queues and timers that Steppe does not have":
    /^nomad_(nomad_(plan_wait_for_index|broker_total_cancelable|broker__core|worker_invoke_scheduler__core)|variables_locks)/,
  "single evaluations, reschedules and hooks":
    /^nomad_(nomad_broker_(eval_waiting|\w+_time)|scheduler_allocs_|client_(alloc|task)_hook_)/,
  "bandwidth, which Nomad has deprecated": /^nomad_client_unallocated_network/,
};
/** Nomad collects these last. */
const AWAITED = ["client_allocs_memory_rss", "nomad_job_summary_failed", "nomad_blocked_evals_job_cpu"];

async function describeMetrics(target: Target): Promise<Map<string, Series[]>> {
  try {
    await runWorkload(target);
    return await until(async () => {
      const families = new Map<string, Series[]>();
      for (const series of await scrape(target))
        families.set(series.name, [...(families.get(series.name) ?? []), series]);
      return AWAITED.every((name) => families.has(`nomad_${name}`)) && families;
    }, "the metrics of the workload");
  } finally {
    await target.stop();
  }
}

const labelsOf = (family: Series[] = []) => new Set(family.flatMap(({ labels }) => Object.keys(labels)));

unlessMissing(missingPrograms("nomad")).describe("beside the real Nomad", () => {
  test("Steppe has each of its metrics, with the same type and labels", async () => {
    const telemetry = { prometheus_metrics: true, publish_allocation_metrics: true, publish_node_metrics: true };
    const nomad = await describeMetrics(await startPeer("nomad", { telemetry }));
    const steppe = await describeMetrics(await startSingleAgent());
    const wanted = [...nomad].filter(([name]) => !Object.values(ABSENT).some((pattern) => pattern.test(name)));
    const differences = wanted.flatMap(([name, family]) => {
      const own = steppe.get(name);
      if (own?.[0].type !== family[0].type) return `${name} is ${own?.[0].type}, not ${family[0].type}`;
      return [...labelsOf(family)]
        .filter((label) => !labelsOf(own).has(label))
        .map((label) => `${name} lacks ${label}`);
    });
    expect(differences).toEqual([]);
    expect(wanted.length).toBeGreaterThan(90);
    const demand = (families: typeof nomad) => families.get("nomad_nomad_blocked_evals_job_memory")?.[0].value;
    expect(demand(steppe)).toBe(demand(nomad));
  });
});
