import type { ParsedRequest } from "@steppe/pipeline";
import type { ServerContext } from "@steppe/server-context";
import { errorMessage } from "@steppe/shared";
import { jobKey, type ReadView } from "@steppe/state";
import type { Job, MultiregionChanges } from "@steppe/structs";

import { errors } from "../../errors.js";

/** The rows of a namespace, or of one job in it. */
export function changesIn(view: ReadView, namespace: string, jobID = ""): MultiregionChanges {
  const isMeant = ({ JobID }: { JobID: string }): boolean => jobID === "" || JobID === jobID;
  const prefix = jobKey(namespace, jobID);
  const prepared = view
    .withPrefix("preparedJobs", prefix)
    .map(({ Job: job, ChangeID, Coordinator }) => ({ JobID: job.ID, ChangeID, Coordinator }));
  return { Changes: view.withPrefix("multiregionChanges", prefix).filter(isMeant), Prepared: prepared.filter(isMeant) };
}

export const isCallerGlobal = ({ acl }: ServerContext, { identity }: ParsedRequest): boolean =>
  acl.enabled && identity.token?.Global === true;

export const jobPath = (jobID: string): string => `/v1/job/${encodeURIComponent(jobID)}`;

/** Requests about one namespace. A handler sends them with its caller's token, and a loop with one that only reads. */
export class RegionClient {
  constructor(
    readonly context: ServerContext,
    readonly namespace: string,
    private readonly tokenFor: (region: string) => string,
  ) {}

  async job(region: string, jobID: string): Promise<Job | undefined> {
    const { config, state } = this.context;
    if (region === config.region) return state.get("jobs", jobKey(this.namespace, jobID));
    return await this.send<Job>(region, "GET", jobPath(jobID), { consistent: true });
  }

  /** Undefined if a server of an older release responds. */
  async changes(region: string, job = ""): Promise<MultiregionChanges | undefined> {
    const { config, state } = this.context;
    if (region === config.region) return changesIn(state, this.namespace, job);
    return await this.send<MultiregionChanges>(region, "GET", "/v1/multiregion/changes", { job, consistent: true });
  }

  /** Undefined on 404. @throws 400, 403 or 409 if the region refuses, and 502 if the outcome is unknown */
  async send<T>(
    region: string,
    method: string,
    path: string,
    query: Readonly<Record<string, string | boolean>>,
    body?: object,
  ): Promise<T | undefined> {
    const parameters = Object.entries({ ...query, namespace: this.namespace });
    const url = `${path}?${parameters.map(([name, value]) => `${name}=${encodeURIComponent(value)}`).join("&")}`;
    const { status, text } = await this.context.regions
      .call(region, { method, url, body, token: this.tokenFor(region) })
      .catch((error: unknown) => {
        throw errors.regionFailed({ region, reason: errorMessage(error) }, error);
      });
    if (status === 200) return JSON.parse(text) as T;
    if (status === 404) return undefined;
    const fields = { region, reason: text };
    if (status === 403) throw errors.regionForbids(fields);
    if (status === 409) throw errors.regionConflict(fields);
    // 499 is a cancelled request, which may have taken effect.
    throw status < 499 ? errors.regionRefused(fields) : errors.regionFailed(fields);
  }
}
