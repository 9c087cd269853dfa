import type { ServerMembers } from "@steppe/structs";

import { type Live, useLive } from "../data/live.js";

export const useMembers = (): Live<ServerMembers> => useLive({ path: "/v1/agent/members", topics: ["Node"] });

/** A notice while the servers and nodes of the agent's region run different builds. */
export function MixedBuilds({ members }: { members: ServerMembers | undefined }) {
  const text = members?.MixedBuilds;
  if (text === undefined) return null;
  return (
    <div class="notice wait" role="status">
      <p>{text}</p>
    </div>
  );
}
