import { type Command, flag, OUTPUT_FLAGS } from "../command.js";

const handlers = () => import("../handlers/problems.js");

export const problemCommands: readonly Command[] = [
  {
    name: "cluster health",
    summary: "lists the present problems, each with the next command; exits with 2 if there is any",
    flags: OUTPUT_FLAGS,
    run: async (invocation) => (await handlers()).showHealth(invocation),
  },
  {
    name: "setup alerts",
    summary: "sends problems that last to a webhook, and a test message now; flags that are left out keep their values",
    flags: {
      webhook: flag.text("the URL of an incoming webhook, or of an ntfy topic; - reads it from the standard input"),
      heartbeat: flag.text("a URL that the leader requests every minute, for an outside monitor; empty for none"),
      format: flag.text("slack, mattermost, discord or ntfy (follows from the webhook's URL)"),
      destroy: flag.switch("forget both URLs, and send nothing any more"),
      yes: flag.switch("do not ask for confirmation"),
    },
    run: async (invocation) => (await handlers()).setUpAlerts(invocation),
  },
];
