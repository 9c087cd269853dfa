import { parentPort } from "node:worker_threads";

import { HclError } from "../errors.js";
import { parseJobFile } from "./job-file.js";
import type { ParseReply, ParseTask } from "./job-parser.js";

/** The worker thread of `JobParser`. It parses one job file at a time. */
parentPort?.on("message", ({ id, text, filename, variables, variableFlags = {}, canonicalize }: ParseTask) => {
  parentPort?.postMessage({ id, begun: true } satisfies ParseReply);
  parentPort?.postMessage(reply());

  function reply(): ParseReply {
    try {
      const files = variables === "" ? [] : [{ filename: "variables.hcl", text: variables }];
      const job = parseJobFile(text, {
        filename,
        variables: { files, flags: variableFlags },
        canonicalize,
        nowMs: Date.now,
      });
      return { id, job };
    } catch (error) {
      if (error instanceof HclError) return { id, message: error.message };
      throw error;
    }
  }
});
