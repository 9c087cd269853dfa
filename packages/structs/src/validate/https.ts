import type { Job } from "../objects/jobs/job.js";
import type { TaskGroup } from "../objects/jobs/task-group.js";
import { JobType } from "../objects/status.js";
import { httpsServicesOf, routeProblem } from "../rules/https.js";
import { quote } from "./text.js";

/** Every proxy holds every domain, so one team must not be able to add any number. */
export const NAMESPACE_DOMAINS_MAX = 1000;

export function validateHttps(job: Job, group: TaskGroup, errors: string[]): void {
  for (const { Name, PortLabel, Address, AddressMode, HTTPS } of httpsServicesOf(group)) {
    const refuse = (problem: string): number => errors.push(`Service ${Name}: ${problem}`);
    if (job.Type !== JobType.service && job.Type !== JobType.system) refuse("https needs a service or system job");
    if (PortLabel === "") refuse("https needs the port on which the service accepts plain HTTP: set port");
    // Without these three rules a job could publish whatever the nodes reach, such as the ports of other teams.
    if (Address !== "") refuse("https serves only the job's own allocations: remove address");
    if (PortLabel.includes("${")) refuse("https needs a port without variables");
    if (/^\d+$/.test(PortLabel)) {
      const hasOwnAddress = !["", "host"].includes(group.Networks?.[0]?.Mode ?? "") && AddressMode.startsWith("alloc");
      if (!hasOwnAddress)
        refuse('https needs the label of a port. A number needs address_mode "alloc" in a network of the group\'s own');
      if (Number(PortLabel) < 1 || Number(PortLabel) > 65535) refuse("https needs a port from 1 to 65535");
    }
    const routes = HTTPS ?? [];
    if (routes.length > NAMESPACE_DOMAINS_MAX) refuse(`https can have at most ${NAMESPACE_DOMAINS_MAX} domains`);
    for (const route of routes.slice(0, NAMESPACE_DOMAINS_MAX)) {
      const problem = routeProblem(route);
      if (problem !== undefined) refuse(`https ${quote(route)} ${problem}`);
    }
  }
}
