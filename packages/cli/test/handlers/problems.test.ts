import { expect, test } from "@jest/globals";

import { answeredCall } from "../answered-call.js";

test("cluster health fits the terminal, and keeps the next command on one line", async () => {
  const Summary = "Server s1 has no leader, and reaches 1 of 3 servers. Without one, tasks run on";
  const Command = `steppe job status ${"long-".repeat(15)}name`;
  const list = { Problems: [{ Severity: "critical", Summary, Detail: "", SinceMs: 1000, Command }], IsPartial: false };
  const { out } = await answeredCall(
    (_, response) => response.setHeader("Content-Type", "application/json").end(JSON.stringify(list)),
    ["cluster", "health"],
  );
  expect(out.split("\n").slice(0, 4)).toEqual([
    "critical  Server s1 has no leader, and reaches 1 of 3 servers. Without one,",
    "          tasks run on",
    expect.stringMatching(/^ {10}Since /),
    `          Next: ${Command}`,
  ]);
});

test.each(["cluster health", "setup alerts"])("%s says that a server of 0.2.0 is too old", async (line) => {
  const shown = await answeredCall((_, response) => response.writeHead(404).end(), line.split(" "));
  expect(shown).toMatchObject({ code: 1, out: "", err: expect.stringContaining("upgrade all servers") });
});
