import { once } from "node:events";
import { createServer, type RequestListener } from "node:http";
import type { AddressInfo } from "node:net";

import { call, type Shown } from "./transcript.js";

/** Calls the command, in a terminal so wide, with an agent that answers as `answer` says. No flag follows `last`. */
export async function answeredCall(
  answer: RequestListener,
  words: readonly string[],
  columns = 80,
  last: readonly string[] = [],
): Promise<Shown> {
  const agent = createServer(answer).listen(0, "127.0.0.1");
  await once(agent, "listening");
  try {
    return await call(
      [...words, "-address", `http://127.0.0.1:${(agent.address() as AddressInfo).port}`, ...last],
      columns,
    );
  } finally {
    agent.close();
  }
}
