import { JobParser } from "@steppe/hcl";
import { defineErrors, SteppeError } from "@steppe/shared";
import { decodeInput, JobParseRequestSchema } from "@steppe/structs";

import type { Handlers } from "./nomad-context.js";

const errors = defineErrors({
  empty: { message: "Job spec is empty", status: 400 },
  unparsable: { message: "Failed to parse job: {reason}", status: 400 },
});

/** One for the process: its thread starts with the first file. */
const parser = new JobParser();

/** Job files in HCL. They are parsed in a thread of their own: no file holds up what else the server does. */
export const jobParseHandlers = {
  parseJob: async (_context, request) => {
    const body = decodeInput(JobParseRequestSchema, request.body ?? {});
    if (!body.JobHCL) throw errors.empty();
    try {
      const data = await parser.parse({
        text: body.JobHCL,
        filename: "input.hcl",
        variables: body.Variables ?? "",
        variableFlags: (body.VariableFlags ?? {}) as Record<string, string>,
        canonicalize: body.Canonicalize ?? false,
      });
      return { data };
    } catch (error) {
      // Only what is wrong in the file is about the file.
      if (!(error instanceof SteppeError) || error.status !== 400) throw error;
      throw errors.unparsable({ reason: error.message }, error);
    }
  },
} satisfies Partial<Handlers>;
