// Which namespace owns a domain. No table records that: it follows from the jobs, and the commands keep it unique.
import { domainsOf, type Job } from "@steppe/structs";

import { errors } from "../errors.js";
import type { ReadView } from "../schema/read-view.js";
import { jobKey } from "../schema/rows.js";
import { canRollBack } from "./services/service-owners.js";

/** The tables whose rows hold private keys of the ingress. */
export const HTTPS_TABLES = ["ingress", "certificates", "certificateOrders"] as const;
export type HttpsTable = (typeof HTTPS_TABLES)[number];

type View = Pick<ReadView, "get" | "byIndex">;

/** The jobs that name the domain, stopped ones too. They are all of one namespace. */
export const jobsWithDomain = (view: View, domain: string): Job[] => view.byIndex("jobs", "byDomain", domain);

/** The refusal of a job with a domain that another namespace owns. */
export function domainConflict(view: View, job: Job): Error | undefined {
  for (const domain of domainsOf(job)) {
    const revertible = view
      .byIndex("jobVersions", "byDomain", domain)
      .filter(({ Namespace, ID }) => canRollBack(view.get("jobs", jobKey(Namespace, ID))));
    const owner = [...jobsWithDomain(view, domain), ...revertible].find(({ Namespace }) => Namespace !== job.Namespace);
    if (owner) return errors.domainTaken({ domain, jobID: owner.ID, namespace: owner.Namespace });
  }
  return undefined;
}
