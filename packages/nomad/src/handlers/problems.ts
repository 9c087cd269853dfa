import { awaitActiveKey, hasRootKey } from "@steppe/access";
import { alertsRow, alertTargetsOf, formatOfUrl, sendAlert, sendHeartbeat, titleOf } from "@steppe/leader";
import { requiredLogVersion } from "@steppe/peers";
import { httpErrors } from "@steppe/pipeline";
import { defineErrors, errorMessage, must } from "@steppe/shared";
import {
  type AlertFormat,
  ALERTS_KEY,
  AlertSettingsSchema,
  type AlertStatus,
  type AlertTargets,
  decode,
  PROBLEM_KINDS,
  type ProblemList,
  PROBLEMS_LOG_VERSION,
} from "@steppe/structs";

import type { Handlers } from "./nomad-context.js";

const errors = defineErrors({
  invalidAlertUrl: { message: "the {name} must be an http or https URL of at most {max} characters", status: 400 },
  noWebhook: { message: "no webhook is stored: give its URL, as in `steppe setup alerts -webhook URL`", status: 400 },
  alertTestFailed: { message: "{reason}. Nothing was changed", status: 400 },
  alertsNeedUpgrade: { message: "alerts need newer servers: upgrade all servers of the region first", status: 503 },
});

const URL_CHARACTERS_MAX = 2048;

export const problemHandlers = {
  listProblems: async ({ problems }, { identity }) => {
    // An empty list would tell a caller who may see nothing that all is well.
    if (!identity.allows(PROBLEM_KINDS.quorum)) throw httpErrors.permissionDenied();
    const all = await must(problems, "every server has a list of problems").list();
    const data: ProblemList = {
      Problems: all.filter(({ Kind, Namespace }) => identity.allows(PROBLEM_KINDS[Kind], Namespace || undefined)),
      IsPartial: !identity.allowsEverywhere("read-job") || !identity.allows("node:read+operator:read"),
    };
    return { data };
  },

  setAlerts: async (context, request) => {
    const { state, config, propose } = context;
    const given = decode(AlertSettingsSchema, request.body ?? {});
    const [webhook, heartbeat] = [checkedUrl("webhook", given.Webhook), checkedUrl("heartbeat", given.Heartbeat)];
    const row = state.get("alerts", ALERTS_KEY);
    const stored = row && hasRootKey(state, row) ? alertTargetsOf(context) : undefined;
    const kept = webhook ? { Webhook: webhook.href, Format: formatOfUrl(webhook) } : stored;
    if (!kept) throw errors.noWebhook();
    const targets: AlertTargets = {
      Webhook: kept.Webhook,
      Heartbeat: given.RemoveHeartbeat ? "" : (heartbeat?.href ?? stored?.Heartbeat ?? ""),
      Format: (given.Format as AlertFormat | undefined) || kept.Format,
    };
    if (requiredLogVersion(state) < PROBLEMS_LOG_VERSION) throw errors.alertsNeedUpgrade();
    await awaitActiveKey(context);
    const alerts = alertsRow(context, targets);
    // URLs that do not work must not replace those that do.
    try {
      if (targets.Heartbeat !== "") await sendHeartbeat(context, targets);
      const text = `${titleOf(config)}\nThis is a test. Problems that last two minutes are sent here.`;
      await sendAlert(context, targets, text);
    } catch (error) {
      throw errors.alertTestFailed({ reason: errorMessage(error) });
    }
    const { index } = await propose("alertsSet", { alerts });
    const data: AlertStatus = { Format: targets.Format, HasHeartbeat: targets.Heartbeat !== "" };
    return { data, index };
  },

  deleteAlerts: async ({ state, propose }) => {
    if (!state.get("alerts", ALERTS_KEY)) return { index: state.index };
    return { index: (await propose("alertsSet", { alerts: null })).index };
  },
} satisfies Partial<Handlers>;

/** The error does not repeat the URL, which is a secret. */
function checkedUrl(name: string, text: string | undefined): URL | undefined {
  if (!text) return undefined;
  const url = text.length <= URL_CHARACTERS_MAX && URL.canParse(text) ? new URL(text) : undefined;
  if (url?.protocol === "https:" || url?.protocol === "http:") return url;
  throw errors.invalidAlertUrl({ name, max: URL_CHARACTERS_MAX });
}
