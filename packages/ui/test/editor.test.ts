import { describe, expect, test } from "@jest/globals";
import { parseJobFile } from "@steppe/hcl";

import { faultsIn, markedTokens, tokens } from "../src/components/code-tokens.js";
import { completeAt } from "../src/components/job-completion.js";

const JOB = `job "web" {
  type = "service"
  # group "no" {
  group "g" {
    count = 1
    |
    task "t" {
      config {
        args = ["{"]
      }
      template {
        data = <<EOT
{ |
EOT
      }
    }
  }
}
`;

/** What is wrong in a text, as the servers say it. */
function complaintOf(text: string): string {
  try {
    parseJobFile(text, {});
  } catch (error) {
    return `Failed to parse job: ${(error as Error).message}`;
  }
  throw new Error("nothing is wrong");
}

describe("the editor of jobs", () => {
  test("marks what the server cannot read, and keeps every letter", () => {
    const text = 'job "a" {\n  prioriti = 3\n}\n';
    const faults = faultsIn(text, complaintOf(text));
    expect(faults.map(({ line, start, end }) => [line, text.slice(start, end)])).toEqual([[2, "prioriti"]]);
    expect(faults[0]?.message).toMatch(/Did you mean "priority"\?$/);
    const marked = markedTokens(text, faults);
    expect(marked.map(([, part]) => part).join("")).toBe(text);
    expect(marked.filter(([kind]) => kind.endsWith("fault"))).toEqual([["key fault", "prioriti"]]);
    const within = markedTokens(JOB, [{ line: 1, start: 5, end: 9, message: "" }]);
    expect(within.map(([, part]) => part).join("")).toBe(JOB);
    expect(within.filter(([kind]) => kind.endsWith("fault")).map(([, part]) => part)).toEqual(['web"']);
    expect(markedTokens(JOB, [])).toEqual(tokens(JOB));
  });

  test("marks the place in JSON, and something where the text ends too early", () => {
    const json = '{"Job": {\n  "ID": }}';
    expect(faultsIn(json, "Unexpected token '}' at position 18 (line 2 column 9)")).toMatchObject([
      { line: 2, start: 18 },
    ]);
    const open = 'job "a" {\n  group "g" {\n';
    const [fault] = faultsIn(open, complaintOf(open));
    expect(fault?.end).toBeGreaterThan(fault?.start ?? Infinity);
    expect(faultsIn(open, "The agent does not answer")).toEqual([]);
  });

  test("offers what the block around may have, and nothing within texts", () => {
    const [place = 0, inText = 0] = [JOB.indexOf("|"), JOB.lastIndexOf("|")];
    const namesAt = (text: string, caret: number) => completeAt(text, caret)?.words.map(({ name }) => name) ?? [];
    expect(namesAt(JOB, place)).toEqual(expect.arrayContaining(["network", "task", "restart", "shutdown_delay"]));
    expect(namesAt(JOB, place)).not.toContain("driver");
    const begun = JOB.replace("    |", "    re");
    expect(namesAt(begun, begun.indexOf("re\n") + 2)).toEqual(["reschedule", "restart"]);
    expect(namesAt(JOB, inText)).toEqual([]);
    expect(namesAt("", 0)).toContain("job");
    expect(namesAt(JOB, JOB.indexOf("service") + 3)).toEqual([]);
  });
});
