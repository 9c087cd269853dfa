import { errorMessage } from "@steppe/shared";

import type { Invocation } from "../../invocation.js";

/** `config validate FILE_OR_DIR...` loads the configuration as the agent would, without starting an agent. */
export async function validateAgentConfiguration(invocation: Invocation): Promise<number> {
  const { configurationWarnings, loadConfiguration, loneServerWarning, mergeConfiguration, resolveConfiguration } =
    await import("@steppe/agent");
  try {
    const file = invocation.args.map(loadConfiguration).reduce(mergeConfiguration, {});
    const { server } = resolveConfiguration(file, { dev: false });
    for (const warning of [loneServerWarning(file, server?.bootstrapExpect), ...configurationWarnings(file)])
      if (warning !== undefined) invocation.note(`Warning: ${warning}`);
  } catch (error) {
    invocation.note(`The configuration is not valid: ${errorMessage(error)}`);
    return 1;
  }
  invocation.out.line("Configuration is valid!");
  return 0;
}
