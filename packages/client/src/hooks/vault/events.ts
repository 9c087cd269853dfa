import type { EventDraft } from "../../tasks/task-events.js";

export const vaultEvent = (message: string): EventDraft => ({
  Type: "Vault",
  Message: message,
  DisplayMessage: message,
  Details: { message },
});
