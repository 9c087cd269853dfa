import {
  JobPrepareResponseSchema,
  JobRegisterRequestSchema,
  MultiregionChangesSchema,
  RegionOutcomeSchema,
} from "@steppe/structs";

import { defineEndpoints } from "../../endpoint.js";

export const multiregionEndpoints = defineEndpoints({
  listMultiregionChanges: {
    method: "GET",
    path: "/v1/multiregion/changes",
    kind: "read",
    capability: "read-job",
    responseSchema: MultiregionChangesSchema,
    summary: "Lists the unfinished changes of multiregion jobs. `job` selects one job.",
  },
  prepareMultiregionJob: {
    method: "PUT",
    path: "/v1/multiregion/prepare",
    kind: "write",
    capability: "register-job|submit-job",
    body: "required",
    bodySchema: JobRegisterRequestSchema,
    responseSchema: JobPrepareResponseSchema,
    summary: "Between servers: checks and stores a region's copy of a job, for the `change` of a `coordinator`.",
  },
  finishMultiregionJob: {
    method: "PUT",
    path: "/v1/multiregion/finish",
    kind: "write",
    capability: "register-job|submit-job",
    responseSchema: RegionOutcomeSchema,
    summary: "Between servers: drops the prepared copy of `job` and `change`, or with `commit=true` registers it.",
  },
});
