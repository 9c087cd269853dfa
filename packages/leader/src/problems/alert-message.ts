// The text of an alert, and the request body that each kind of receiver documents.
import { type AlertFormat, type ProblemRecord } from "@steppe/structs";

/** Discord accepts 2,000 characters, and ntfy shows 4,096 bytes as a message. The rest is for the title and the end. */
const ENTRIES_BYTES_MAX = 1600;
const LINE_CHARACTERS_MAX = 240;
/** Discord's flag SUPPRESS_EMBEDS. */
const NO_LINK_PREVIEWS = 4;

export type AlertEntry = Pick<
  ProblemRecord,
  "Summary" | "Command" | "SinceMs" | "ReturnMs" | "EndMs" | "Severity" | "Due" | "Sent" | "SentMs"
>;

export interface AlertSender {
  readonly name: string;
  readonly region: string;
}

/** A time to the minute, in UTC. */
export const minuteText = (ms: number): string => `${new Date(ms).toISOString().slice(0, 16).replace("T", " ")} UTC`;

export const titleOf = ({ name, region }: AlertSender): string => plainLine(`Steppe, region ${region}, from ${name}`);

/** One message for all entries: critical ones, then warnings, reminders and ends. What does not fit is counted. */
export function alertText(sender: AlertSender, entries: readonly AlertEntry[]): string {
  const rank = ({ EndMs, Due, Sent }: AlertEntry): number =>
    EndMs > 0 ? 3 : Sent === Due ? 2 : Due === "critical" ? 0 : 1;
  const sorted = entries.toSorted((a, b) => rank(a) - rank(b));
  const shown: string[] = [];
  let bytes = 0;
  for (const entry of sorted) {
    const text = linesOf(entry).join("\n  ");
    bytes += Buffer.byteLength(text) + 1;
    if (bytes > ENTRIES_BYTES_MAX && shown.length > 0) break;
    shown.push(text);
  }
  const rest = sorted.slice(shown.length);
  const ended = rest.filter(({ EndMs }) => EndMs > 0).length;
  const lasting = rest.filter(({ EndMs, Due, Sent }) => EndMs === 0 && [Due, "critical"].includes(Sent)).length;
  const begun = rest.length - ended - lasting;
  return [
    titleOf(sender),
    ...shown,
    ...(begun > 0 ? [`${begun} more have begun or worsened: steppe cluster health`] : []),
    ...(lasting > 0 ? [`${lasting} more go on: steppe cluster health`] : []),
    ...(ended > 0 ? [`${ended} more have ended`] : []),
  ].join("\n");
}

function linesOf({ Summary, Command, SinceMs, ReturnMs, EndMs, Severity, Due, Sent }: AlertEntry): string[] {
  const summary = plainLine(Summary);
  const [since, from] = ReturnMs === undefined ? ["Since", "From"] : ["On and off since", "On and off from"];
  if (EndMs > 0) return [`ENDED: ${summary}`, `${from} ${minuteText(SinceMs)} to ${minuteText(EndMs)}`];
  const label = Sent === Due ? `STILL ${Severity.toUpperCase()}` : `${Sent === "" ? "" : "NOW "}${Due.toUpperCase()}`;
  return [`${label}: ${summary}`, `${since} ${minuteText(SinceMs)}. Next: ${plainLine(Command)}`];
}

/** A name can neither begin a line of its own, nor end the code block around the message. */
function plainLine(text: string): string {
  const characters = [...text.replace(/[\s\p{Cc}\p{Cf}]+/gu, " ").replaceAll("`", "'")];
  return characters.slice(0, LINE_CHARACTERS_MAX).join("") + (characters.length > LINE_CHARACTERS_MAX ? "..." : "");
}

const codeBlock = (text: string): string => `\`\`\`\n${text}\n\`\`\``;
const json = (value: object): AlertBody => ({ type: "application/json", body: JSON.stringify(value) });

export interface AlertBody {
  readonly type: string;
  readonly body: string;
}

/** In each format, the receiver shows the text as it is, and notifies nobody whom it names. */
export const ALERT_BODIES: Readonly<Record<AlertFormat, (text: string) => AlertBody>> = {
  // Slack's mentions and links are in angle brackets.
  slack: (text) =>
    json({ text: text.replaceAll("&", "&amp;").replaceAll("<", "&lt;").replaceAll(">", "&gt;"), mrkdwn: false }),
  // Mattermost has no switch for mentions, and translates Slack's. A space of no width keeps both from matching.
  mattermost: (text) => json({ text: codeBlock(text.replace(/[@<]/g, "$&\u200b")) }),
  discord: (text) => json({ content: codeBlock(text), allowed_mentions: { parse: [] }, flags: NO_LINK_PREVIEWS }),
  ntfy: (text) => ({ type: "text/plain; charset=utf-8", body: text }),
};

/** Mattermost's body is the default, because most other receivers read the field `text` too. */
export function formatOfUrl({ hostname, pathname }: URL): AlertFormat {
  if (/(^|\.)slack(-gov)?\.com$/.test(hostname) || pathname.endsWith("/slack")) return "slack";
  if (/(^|\.)discord(app)?\.com$/.test(hostname)) return "discord";
  return hostname.startsWith("ntfy.") ? "ntfy" : "mattermost";
}
