// The URLs for alerts: how they are stored, and the requests to them. No error contains any part of a URL.
import { type LimitedRequest, sendLimitedRequest } from "@steppe/api";
import type { ServerContext } from "@steppe/server-context";
import { defineErrors } from "@steppe/shared";
import { type Alerts, ALERTS_KEY, type AlertTargets } from "@steppe/structs";

import { ALERT_BODIES } from "./alert-message.js";

const errors = defineErrors({
  alertRefused: { message: "{target} has responded with status {status}" },
  alertNotDelivered: { message: "{target} cannot be reached: {reason}" },
});

const TIMEOUT_MS = 10_000;
const RESPONSE_BYTES_MAX = 64 * 1024;

type Storage = Pick<ServerContext, "state" | "keyring">;
type Sender = Pick<ServerContext, "sendAlertRequest">;

/** Undefined if alerts are not set up. @throws `keyUnavailable` */
export function alertTargetsOf({ state, keyring }: Storage): AlertTargets | undefined {
  const row = state.get("alerts", ALERTS_KEY);
  return row && (JSON.parse(keyring.decrypt(row.KeyID, row.Data, ALERTS_KEY)) as AlertTargets);
}

/** The row that replaces the stored one, encrypted with the active key. */
export function alertsRow({ state, keyring }: Storage, targets: AlertTargets): Alerts {
  const { KeyID } = keyring.active();
  const Data = keyring.encrypt(KeyID, JSON.stringify(targets), ALERTS_KEY);
  return { KeyID, Data, CreateIndex: 0, ModifyIndex: state.get("alerts", ALERTS_KEY)?.ModifyIndex ?? 0 };
}

export function sendAlert(
  sender: Sender,
  { Webhook, Format }: AlertTargets,
  text: string,
  signal?: AbortSignal,
): Promise<void> {
  const { type, body } = ALERT_BODIES[Format](text);
  return call(sender, "the webhook", Webhook, { method: "POST", headers: { "Content-Type": type }, body, signal });
}

export const sendHeartbeat = (sender: Sender, { Heartbeat }: AlertTargets, signal?: AbortSignal): Promise<void> =>
  call(sender, "the heartbeat URL", Heartbeat, { signal });

/** A redirect counts as a failure: it would take the secret path to another host, or turn a POST into a GET. */
async function call(sender: Sender, target: string, url: string, request: Partial<LimitedRequest>): Promise<void> {
  const limits = { timeoutMs: TIMEOUT_MS, bytesMax: RESPONSE_BYTES_MAX };
  const send = sender.sendAlertRequest ?? sendLimitedRequest;
  const { status, body } = await send(new URL(url), { ...request, ...limits }).catch((error: unknown) => {
    throw errors.alertNotDelivered({ target, reason: reasonOf(error) });
  });
  body.destroy();
  if (status < 200 || status >= 300) throw errors.alertRefused({ target, status });
}

/** The messages of Node's errors name the host, which some receivers use as the secret. */
function reasonOf(error: unknown): string {
  const { code, message } = error as NodeJS.ErrnoException;
  return code ?? (message.startsWith("no answer within") ? message : "the connection has failed");
}
