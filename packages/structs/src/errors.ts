import { defineErrors } from "@steppe/shared";

/** The package's errors. The messages are those that Nomad's clients expect. */
export const errors = defineErrors({
  wrongType: { message: "json: cannot unmarshal {value} into Go {place} of type {type}", status: 400 },
  invalid: { message: "{field} must be one of {words}, not {value}", status: 400 },
});
