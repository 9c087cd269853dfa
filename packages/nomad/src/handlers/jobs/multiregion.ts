// The coordinator of a multiregion job's registration. See "Multiregion jobs" in docs/architecture.md.
import { secretOf } from "@steppe/access";
import type { ParsedRequest, WriteResult } from "@steppe/pipeline";
import type { ServerContext } from "@steppe/server-context";
import { errorMessage, EventLoopSlices, must, nowNs, SteppeError } from "@steppe/shared";
import { changeKey, checkEnforceIndex, jobKey, type PayloadOf } from "@steppe/state";
import {
  formatWarnings,
  type JobInput,
  type JobPrepareResponse,
  type JobRegisterResponse,
  type MultiregionChange,
  newChange,
  type RegionOutcome,
  regionsOf,
} from "@steppe/structs";

import { errors } from "../../errors.js";
import { writeMeta } from "../response-meta.js";
import { admitServiceNames } from "../services/service-ownership.js";
import { draftJob } from "./job-draft.js";
import { jobPath, RegionClient } from "./multiregion-calls.js";
import { COPY_PARAMETER, copyFor, hashOf, isUnchangedCopy } from "./multiregion-copies.js";
import { finish, isRefusal, outcomeOf, prepare, requireRegions, undefinedIfOlder } from "./multiregion-prepared.js";
import {
  type Admission,
  admitRegistration,
  proposeJob,
  readRegistration,
  type RegisterBody,
  registrationPayload,
  storeRegistration,
} from "./registration.js";

/** Registers the job in the body, in all its regions. `pathID` is the job ID in the path, if there is one. */
export async function register(context: ServerContext, request: ParsedRequest, pathID?: string): Promise<WriteResult> {
  const slices = new EventLoopSlices(context.clock);
  slices.begin();
  const { body, input } = await slices.run(readRegistration(context, request, pathID));
  if (input.Multiregion?.Regions?.length && !request.query.has(COPY_PARAMETER))
    return await new MultiregionRegistration(context, request, body, input).run();
  const draft = await slices.run(draftJob(context, request.namespace, input));
  return await storeRegistration(context, admitRegistration(context, request, body, draft));
}

/** Like `Promise.all`, but no call is under way when it rejects. */
async function allEnded<T>(calls: readonly Promise<T>[]): Promise<T[]> {
  await Promise.allSettled(calls);
  return Promise.all(calls);
}

const outcome = (Region: string, fields: Partial<RegionOutcome> = {}): RegionOutcome => ({
  Region,
  EvalID: "",
  JobModifyIndex: 0,
  IsRemoved: false,
  Error: "",
  ...fields,
});

class MultiregionRegistration {
  readonly #client: RegionClient;
  readonly #own: string;
  readonly #key: string;
  readonly #named: string[];
  readonly #change: MultiregionChange;
  readonly #copies = new Map<string, JobInput>();
  readonly #prepared = new Map<string, JobPrepareResponse>();
  /** This region's copy. */
  #admission: Admission | undefined;
  /** False while a server of this region has an older release. No region prepares a copy then. */
  #isRecorded = false;

  constructor(
    private readonly context: ServerContext,
    private readonly request: ParsedRequest,
    private readonly body: RegisterBody,
    private readonly input: JobInput,
  ) {
    const job = { Namespace: request.namespace, ID: input.ID ?? "" };
    this.#client = new RegionClient(context, job.Namespace, () => secretOf(request));
    this.#own = context.config.region;
    this.#key = jobKey(job.Namespace, job.ID);
    this.#named = regionsOf(input);
    const Regions = [...new Set([this.#own, ...this.#named])];
    const fields = { ID: context.random.uuid(), Status: "preparing", Regions, Hash: hashOf(input) };
    this.#change = newChange(job, nowNs(context.clock), fields);
  }

  async run(): Promise<WriteResult> {
    const { context } = this;
    if (await isUnchangedCopy(this.#client, this.input)) return this.#keep();
    await this.#admit();
    const before = regionsOf(context.state.get("jobs", this.#key));
    const begun = await context.propose("multiregionBegin", { change: this.#change }).catch(undefinedIfOlder);
    this.#isRecorded = begun !== undefined;
    const direct = await this.#prepareAll().catch(async (error: unknown) => {
      await this.#undo();
      throw error instanceof SteppeError && error.code === "regionFailed"
        ? errors.registeredNowhere({ reason: error.message.replace(/: it may or may not have been done.*/, "") })
        : error;
    });
    const first = await this.#decide(direct[0]);
    const earlier = new Set([...before, ...[...this.#prepared.values()].flatMap(({ Regions }) => Regions ?? [])]);
    const removed = context.regions.names().filter((name) => earlier.has(name) && !this.#change.Regions.includes(name));
    const rest = await Promise.all([
      ...[...this.#prepared.keys()].map((region) => this.#finish(region, true)),
      ...direct
        .slice(1)
        .map((region) =>
          this.#registerDirectly(region).catch((error: unknown) => outcome(region, { Error: errorMessage(error) })),
        ),
    ]);
    if (rest.every(({ Error }) => Error === "")) await this.#forget();
    const missed = rest.find(({ Region, Error }) => Error !== "" && direct.includes(Region));
    if (missed) throw errors.registeredPartly({ reason: missed.Error });
    // The job stops in a removed region only once the others are certain to get it.
    const leaves = this.#admission && !this.#copies.has(this.#own) && !this.#prepared.has(this.#own);
    const stopped = await Promise.all(
      [...(leaves ? [this.#own] : []), ...removed].map((region) => this.#remove(region, [...earlier])),
    );
    return this.#respond([...first, ...rest, ...stopped], [...this.#named, this.#own, ...removed]);
  }

  /** A job that is written back as it was read makes no version anywhere. */
  async #keep(): Promise<WriteResult> {
    const { context, request, body } = this;
    const job = context.state.get("jobs", this.#key);
    checkEnforceIndex(job, body.EnforceIndex ? (body.JobModifyIndex ?? 0) : null);
    if (!job) return this.#respond([], []);
    // A retry in this region alone would leave out those that have failed with it.
    const unchanged = registrationPayload(context, request, { ...body, RetryFailed: false }, { ...job });
    const payload = { ...unchanged, enforceIndex: job.JobModifyIndex };
    await proposeJob(context, payload);
    const fields = { EvalID: payload.evaluation?.ID ?? "", JobModifyIndex: job.JobModifyIndex };
    return this.#respond([outcome(this.#own, fields)], [this.#own]);
  }

  /** Checks all that this region can check alone. */
  async #admit(): Promise<void> {
    const { context, request, input } = this;
    requireRegions(context, this.#named);
    const copy = async (region: string) => this.#copies.set(region, await copyFor(this.#client, input, region));
    await allEnded([...new Set(this.#named)].map(copy));
    const slices = new EventLoopSlices(context.clock);
    slices.begin();
    const draft = await slices.run(draftJob(context, request.namespace, this.#copies.get(this.#own) ?? input));
    const [body, existing] = [this.#bodyFor(this.#own), context.state.get("jobs", this.#key)];
    const admission = admitRegistration(context, request, body, draft);
    const { job, enforceIndex } = admission.payload;
    checkEnforceIndex(existing, enforceIndex);
    if (this.#copies.has(this.#own)) this.#admission = admission;
    else if (existing && job.Multiregion && regionsOf(existing).includes(this.#own)) {
      // This region is removed from the job, so its copy is a stopped one.
      const Multiregion = { ...job.Multiregion, Hash: this.#change.Hash };
      const stopped = { ...existing, Multiregion, Stop: true, SubmitTime: job.SubmitTime };
      this.#admission = { payload: registrationPayload(context, request, {}, stopped), warnings: [] };
    }
  }

  /** Each region has its own indexes. The caller's is that of this region, or else that of the job's first. */
  #bodyFor(Region: string): RegisterBody {
    const checked = this.#named.includes(this.#own) ? this.#own : this.#named[0];
    const EnforceIndex = this.body.EnforceIndex === true && Region === checked;
    return { ...this.body, Job: this.#copies.get(Region) ?? null, Region, EnforceIndex };
  }

  /** Returns the regions that cannot prepare a copy, because they have an older release. */
  async #prepareAll(): Promise<string[]> {
    const own = this.#admission ? [this.#own] : [];
    const others = this.#named.filter((name) => name !== this.#own);
    if (this.#isRecorded)
      for (const regions of [own, others]) await allEnded(regions.map((region) => this.#prepare(region)));
    const direct = [...own, ...others].filter((region) => this.#copies.has(region) && !this.#prepared.has(region));
    // The first may still refuse the registration itself. For the others a plan is the only check that stores nothing.
    const path = `${jobPath(this.#change.JobID)}/plan`;
    await allEnded(
      direct
        .slice(1)
        .map((region) => this.#client.send(region, "PUT", path, { [COPY_PARAMETER]: true }, this.#bodyFor(region))),
    );
    return direct;
  }

  async #prepare(region: string): Promise<void> {
    const query = { change: this.#change.ID, coordinator: this.#own };
    const response =
      region === this.#own && this.#admission
        ? await prepare(this.context, this.request, this.#admission, { ChangeID: query.change, Coordinator: region })
        : await this.#client.send<JobPrepareResponse>(
            region,
            "PUT",
            "/v1/multiregion/prepare",
            query,
            this.#bodyFor(region),
          );
    if (response?.IsPrepared) this.#prepared.set(region, response);
  }

  /** Commits the change. A region that could not prepare decides instead, by accepting or refusing its copy. */
  async #decide(DecidingRegion: string | undefined): Promise<RegionOutcome[]> {
    if (!(await this.#update(DecidingRegion === undefined ? { Status: "committed" } : { DecidingRegion }))) {
      await this.#undo();
      throw errors.registeredNowhere({ reason: "The regions have taken too long" });
    }
    if (DecidingRegion === undefined) return [];
    const registered = await this.#registerDirectly(DecidingRegion).catch(async (error: unknown) => {
      if (isRefusal(error)) await this.#undo();
      throw error;
    });
    // The pipeline would repeat the request after some errors, and the second attempt could be refused.
    if (!(await this.#update({ Status: "committed" }).catch(() => false)))
      throw errors.registeredPartly({ reason: `Region ${this.#own} has lost its leader` });
    return [registered];
  }

  /** False if the loop has decided first. */
  async #update(fields: PayloadOf<"multiregionUpdate">["fields"]): Promise<boolean> {
    if (!this.#isRecorded) return true;
    const change = this.context.state.get("multiregionChanges", changeKey(this.#change));
    if (change?.Status !== "preparing") return false;
    return (await this.context.propose("multiregionUpdate", { change, fields })).result.isApplied;
  }

  /** Deletes a change that every region has confirmed. After a failure the loop does that. */
  async #forget(): Promise<void> {
    const change = this.context.state.get("multiregionChanges", changeKey(this.#change));
    if (change) await this.context.propose("multiregionUpdate", { change, fields: null }).catch(() => undefined);
  }

  async #undo(): Promise<void> {
    await this.#update(null);
    await Promise.all([...this.#prepared.keys()].map((region) => this.#finish(region, false)));
  }

  /** It only saves time: a region that this call misses reads the decision itself. */
  async #finish(region: string, commit: boolean): Promise<RegionOutcome> {
    const { ID: change, JobID: job, Hash: hash } = this.#change;
    const fields = { EvalID: this.#prepared.get(region)?.EvalID ?? "", IsRemoved: !this.#named.includes(region) };
    try {
      if (region !== this.#own) {
        const query = { change, job, hash, commit };
        const done = await this.#client.send<RegionOutcome>(region, "PUT", "/v1/multiregion/finish", query);
        if (!done) throw errors.regionFailed({ region, reason: "a server of an older release has responded" });
        return { ...done, ...fields };
      }
      const prepared = this.context.state.get("preparedJobs", this.#key);
      if (prepared?.ChangeID === change) await finish(this.context, prepared, commit);
      return { ...outcomeOf(this.context, this.#key, hash), ...fields };
    } catch (error) {
      return outcome(region, { Error: `${errorMessage(error)}. Region ${region} registers the job when it can` });
    }
  }

  async #registerDirectly(region: string): Promise<RegionOutcome> {
    if (region === this.#own) {
      const { payload } = must(this.#admission, "this region has a copy");
      // Another namespace can have taken a name while the other regions were called.
      admitServiceNames(this.context, payload.job);
      const { jobModifyIndex: JobModifyIndex } = (await proposeJob(this.context, payload)).result;
      const IsRemoved = !this.#named.includes(region);
      return outcome(region, { EvalID: payload.evaluation?.ID ?? "", JobModifyIndex, IsRemoved });
    }
    const query = { [COPY_PARAMETER]: true };
    const done = await this.#client.send<JobRegisterResponse>(region, "PUT", "/v1/jobs", query, this.#bodyFor(region));
    if (!done) throw errors.regionRefused({ region, reason: "status 404" });
    return outcome(region, { EvalID: done.EvalID, JobModifyIndex: done.JobModifyIndex });
  }

  /** Stops the job in a region that it no longer names, unless it has become that region's own job since. */
  async #remove(region: string, earlier: readonly string[]): Promise<RegionOutcome> {
    const { JobID } = this.#change;
    try {
      if (region === this.#own) return await this.#registerDirectly(region);
      const job = await this.#client.job(region, JobID);
      if (job?.Stop === false && regionsOf(job).some((name) => name !== region && earlier.includes(name)))
        await this.#client.send(region, "DELETE", jobPath(JobID), {});
      return outcome(region, { IsRemoved: true });
    } catch (error) {
      return outcome(region, { IsRemoved: true, Error: `${errorMessage(error)}. The job may still run there` });
    }
  }

  #respond(outcomes: readonly RegionOutcome[], order: readonly string[]): WriteResult {
    const { state } = this.context;
    const warnings = this.#admission?.warnings ?? [];
    const further = [...this.#prepared].flatMap(([region, { Warnings }]) =>
      (Warnings ?? []).filter((text) => !warnings.includes(text)).map((text) => `in region ${region}: ${text}`),
    );
    const own = outcomes.find(({ Region, Error }) => Region === this.#own && Error === "");
    const evaluation = state.get("evaluations", own?.EvalID ?? "");
    const data = {
      EvalID: evaluation?.ID ?? "",
      EvalCreateIndex: evaluation?.CreateIndex ?? 0,
      JobModifyIndex: own?.JobModifyIndex ?? 0,
      Warnings: formatWarnings([...warnings, ...further, ...outcomes.flatMap(({ Error }) => Error || [])]),
      Regions: outcomes.toSorted((a, b) => order.indexOf(a.Region) - order.indexOf(b.Region)),
      ...writeMeta(state.index),
    };
    return { data, index: state.index };
  }
}
