import { defineErrors } from "@steppe/shared";

export const errors = defineErrors({
  gpuUnavailable: { message: "The task's GPU {id} cannot be used: {reason}" },
});
