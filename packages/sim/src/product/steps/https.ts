import { inBackground, must } from "@steppe/shared";
import { INGRESS_JOB } from "@steppe/structs";

import * as commands from "./commands.js";
import { INGRESS, INGRESS_WITHOUT_UPDATE, type Release, type SimulatedJob } from "./jobs.js";
import { setEligibility } from "./operator-steps.js";
import type { Scenario } from "./scenario.js";

const RETRY_MS = 1500;
/** Longer than a request needs to reach the leader. */
const SLOW_WRITE_MS = 50;
/** Longer than the leader needs to notice a missed job, and to place it. */
const PLACEMENT_MS = 4000;
const misdirectedDomain = ({ id }: SimulatedJob): string => `typo.${id}.example.com`;

/** The same job with two domains, of which the second has a wrong record in DNS, and a path. Only for services. */
export function withDomains(job: SimulatedJob): SimulatedJob {
  if (job.type !== "service") return job;
  const HTTPS = [`${job.id}.example.com`, misdirectedDomain(job), `${job.id}.example.com/api`];
  const specification = (release: Release): object => {
    type Group = { Networks?: object[]; Tasks: { Services: object[] | null }[] };
    const { TaskGroups, ...rest } = job.specification(release) as { TaskGroups: Group[] };
    const groups = TaskGroups.map((group, at) =>
      at > 0
        ? group
        : {
            ...group,
            Networks: [{ ...group.Networks?.[0], DynamicPorts: [{ Label: "web" }] }],
            ShutdownDelay: 0,
            Tasks: group.Tasks.map((task) => ({
              ...task,
              Services: task.Services && [{ ...task.Services[0], PortLabel: "web", HTTPS }],
            })),
          },
    );
    return { ...rest, TaskGroups: groups };
  };
  return { ...job, summary: `${job.summary}, https`, specification };
}

/** Starts the ingress, and a user for each job who keeps asking for a retry without correcting DNS. */
export async function setUpIngress(scenario: Scenario, { hasLateNode = false } = {}): Promise<void> {
  const { authority, jobs } = scenario.parts;
  const settings = { Email: "ops@example.com", Directory: "https://authority.example.com/" };
  await scenario.insist({ text: "setup ingress", path: "/v1/ingress", body: settings });
  const Name = INGRESS_JOB.Namespace;
  await scenario.insist({ text: `namespace apply ${Name}`, path: "/v1/namespace", body: { Name } });
  if (hasLateNode) await submitAsNodeOpens(scenario);
  await scenario.insist(commands.runJob(scenario, INGRESS, { name: "r0" }));
  for (const job of jobs.filter(({ type }) => type === "service")) {
    authority.misdirected.add(misdirectedDomain(job));
    inBackground(keepRetrying(scenario, job));
  }
}

/** The node's command is proposed before the job exists, and the job can be evaluated before the node is eligible. */
async function submitAsNodeOpens(scenario: Scenario): Promise<void> {
  const { nodes, servers, story } = scenario.parts;
  const machine = must(nodes.insiders[0], "there are nodes");
  await scenario.insist(setEligibility(machine, "ineligible"));
  servers.atNextProposal.set("jobRegister", () => {
    for (const { disk } of servers.all) disk.stall(SLOW_WRITE_MS);
    inBackground(scenario.insist(setEligibility(machine, "eligible")));
  });
  await scenario.insist(commands.runJob(scenario, INGRESS_WITHOUT_UPDATE, { name: "r0" }));
  await scenario.sleep(PLACEMENT_MS);
  if (scenario.view.byIndex("allocations", "byNode", machine.settings.id).length === 0)
    story.broken("a system job runs on every node", `${machine.name} has no ingress`);
}

async function keepRetrying(scenario: Scenario, job: SimulatedJob): Promise<void> {
  while (!scenario.haveFaultsEnded) {
    // The request fails while the job or the leader is missing.
    await scenario.request({ path: commands.jobPath(job, "/domains/retry") }).catch(() => undefined);
    await scenario.sleep(RETRY_MS);
  }
}
