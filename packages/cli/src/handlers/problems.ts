import { NS_PER_MS } from "@steppe/shared";
import type { ProblemList } from "@steppe/structs";

import { errors } from "../errors.js";
import { ageText, timeText } from "../formatting.js";
import type { Invocation } from "../invocation.js";
import { confirmOverwrite } from "../objects/confirmation.js";
import { wrapped } from "../text-table.js";

/** 1 means that the command itself has failed. */
const HAS_PROBLEMS = 2;
const INDENT = 10;

export async function showHealth(invocation: Invocation): Promise<number> {
  const { api, out } = invocation;
  const list = (await api.find("listProblems", {})) as ProblemList | undefined;
  if (!list) throw errors.problemsNeedUpgrade();
  const { Problems: problems, IsPartial } = list;
  const code = problems.length === 0 ? 0 : HAS_PROBLEMS;
  if (await invocation.printed(list)) return code;
  for (const { Severity, Summary, Detail, SinceMs, Command } of problems) {
    const sinceNs = SinceMs * NS_PER_MS;
    const [first, ...more] = [Summary, Detail].flatMap((text) => wrapped(oneLine(text), out.width - INDENT));
    out.line(`${out.colour(Severity === "critical" ? "red" : "yellow", Severity.padEnd(INDENT))}${first}`);
    // The command does not wrap, so that it can be copied.
    const lines = [...more, `Since ${timeText(sinceNs)} (${ageText(sinceNs)})`, `Next: ${oneLine(Command)}`];
    for (const line of lines.filter(Boolean)) out.line(`${" ".repeat(INDENT)}${line}`);
    out.line();
  }
  const count = problems.length === 1 ? "1 problem" : `${problems.length || "No"} problems`;
  out.line(`${count}${IsPartial ? " in what this token may see" : ""}.`);
  return code;
}

const oneLine = (text: string): string => text.replace(/[\r\n]+/g, " ");

export async function setUpAlerts(invocation: Invocation): Promise<number> {
  const { api, flags, out } = invocation;
  if (flags.switch("destroy")) {
    await confirmOverwrite(invocation, "the alerts", "stops all messages and the heartbeat");
    await api.request("deleteAlerts");
    out.line("No alerts and no heartbeat are sent any more.");
    return 0;
  }
  const [given, Heartbeat, Format] = ["webhook", "heartbeat", "format"].map((name) => flags.text(name));
  const Webhook = given === "-" ? invocation.readFile("-").trim() : given;
  // An unset variable in a script must not pass for a new webhook that works.
  if (Webhook === "") throw errors.usage({ expected: "-webhook URL", command: "steppe setup alerts" });
  const body = { Webhook, Heartbeat, Format, RemoveHeartbeat: Heartbeat === "" };
  const status = await api.find("setAlerts", { body });
  if (!status) throw errors.problemsNeedUpgrade();
  out.line(`The webhook has accepted a test message in the format of ${status.Format}.`);
  out.line("It gets each problem of `steppe cluster health` that lasts two minutes, and its end.");
  out.line(
    status.HasHeartbeat
      ? "The leader requests the heartbeat URL every minute."
      : "If all servers fail, nothing is sent. Add -heartbeat URL, so that an outside monitor notices that.",
  );
  return 0;
}
