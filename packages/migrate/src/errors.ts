import { defineErrors } from "@steppe/shared";

export const errors = defineErrors({
  invalid: { message: "{reason}" },
  stopped: { message: "somebody has stopped it in {cluster}" },
});
