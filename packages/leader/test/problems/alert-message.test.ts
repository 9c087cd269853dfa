import { expect, test } from "@jest/globals";

import { ALERT_BODIES, type AlertEntry, alertText, formatOfUrl } from "../../src/problems/alert-message.js";

const SENDER = { name: "server-1", region: "global" };
const entry = (fields: Partial<AlertEntry>): AlertEntry => ({
  Summary: "Node a is down",
  Command: "steppe node status 1",
  SinceMs: Date.UTC(2027, 0, 2, 3, 4, 5),
  EndMs: 0,
  Due: "critical",
  Severity: "critical",
  Sent: "",
  SentMs: 0,
  ...fields,
});

test("a message has the critical alerts first and the ends last", () => {
  const entries = [
    entry({ Summary: "Job x has failed", EndMs: Date.UTC(2027, 0, 2, 5, 6) }),
    entry({ Summary: "The disk of b is nearly full", Due: "warning" }),
    entry({ Sent: "warning" }),
  ];
  expect(alertText(SENDER, entries).split("\n")).toEqual([
    "Steppe, region global, from server-1",
    "NOW CRITICAL: Node a is down",
    "  Since 2027-01-02 03:04 UTC. Next: steppe node status 1",
    "WARNING: The disk of b is nearly full",
    "  Since 2027-01-02 03:04 UTC. Next: steppe node status 1",
    "ENDED: Job x has failed",
    "  From 2027-01-02 03:04 UTC to 2027-01-02 05:06 UTC",
  ]);
});

test("a name can neither notify anybody, nor format the message, nor add a line to it", () => {
  const Summary = "Job @channel <!here> <@U1> & ```\nENDED: [a](http://b)\u202e has failed";
  const text = alertText(SENDER, [entry({ Summary })]);
  const plain = "CRITICAL: Job @channel <!here> <@U1> & ''' ENDED: [a](http://b) has failed";
  expect(text.split("\n")[1]).toBe(plain);
  const [slack, mattermost, discord] = (["slack", "mattermost", "discord"] as const).map(
    (format) => JSON.parse(ALERT_BODIES[format](text).body) as Record<string, string>,
  );
  expect(slack).toEqual({ text: expect.stringContaining("&lt;!here&gt; &lt;@U1&gt; &amp; "), mrkdwn: false });
  expect(mattermost["text"]).toMatch(/^```\n[^`]*\n```$/);
  expect(mattermost["text"]).not.toMatch(/@\w|<[!@]/);
  expect(discord).toEqual({ content: `\`\`\`\n${text}\n\`\`\``, allowed_mentions: { parse: [] }, flags: 4 });
  expect(ALERT_BODIES.ntfy(text)).toEqual({ type: "text/plain; charset=utf-8", body: text });
});

test.each(["x", "😀"])("a thousand alerts with long names of %s fit into one message of each receiver", (character) => {
  const long = character.repeat(3000);
  const entries = Array.from({ length: 1000 }, (_, at) => entry({ Summary: long, Command: long, EndMs: at % 2 }));
  const text = alertText({ name: long, region: long }, entries);
  expect(text).toMatch(/\n49\d more have begun or worsened: steppe cluster health\n500 more have ended$/);
  expect((JSON.parse(ALERT_BODIES.discord(text).body) as { content: string }).content.length).toBeLessThan(2000);
  expect(Buffer.byteLength(text)).toBeLessThan(4096);
});

test.each([
  ["https://hooks.slack.com/services/T/B/X", "slack"],
  ["https://discord.com/api/webhooks/1/x", "discord"],
  ["https://ntfy.sh/topic", "ntfy"],
  ["https://ntfy.example.com/topic", "ntfy"],
  ["https://chat.example.com/hooks/x", "mattermost"],
  ["https://notslack.com/x", "mattermost"],
])("%s gets the format of %s", (url, format) => {
  expect(formatOfUrl(new URL(url))).toBe(format);
});
