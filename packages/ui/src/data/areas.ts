// Which of the menu's pages are of use: not those of a feature that is off, or those that the token cannot read.
import { useEffect, useState } from "preact/hooks";

import { type Failure, failureOf, isAclDisabled } from "./failure.js";
import { usePermissionsIn } from "./permissions.js";
import { request } from "./request.js";
import { ON_CONSUL_PORT, session } from "./session.js";
import { useStore } from "./store.js";

interface Feature {
  readonly areas: readonly string[];
  /** A request whose failure shows that the feature is off. */
  readonly path: string;
  readonly isOff: (failure: Failure) => boolean;
}

const FEATURES: readonly Feature[] = [
  { areas: ["queues"], path: "/controller/queues", isOff: ({ status }) => status === 404 },
  { areas: ["tokens", "roles", "policies"], path: "/v1/acl/policies", isOff: isAclDisabled },
];

/** The operation without which a page shows nothing but a denial. */
const OPERATIONS: Readonly<Record<string, string>> = {
  variables: "listVariables",
  topology: "listNodes",
  clients: "listNodes",
  "node-pools": "listNodePools",
  servers: "listMembers",
  events: "listNodes",
  tokens: "listAclTokens",
};

async function findDisabledAreas(): Promise<string[]> {
  const areas = FEATURES.map(({ areas, path, isOff }) =>
    request(path).then(
      () => [],
      (error: unknown) => (isOff(failureOf(error)) ? areas : []),
    ),
  );
  return (await Promise.all(areas)).flat();
}

/** Tells by its first path segment whether to offer a page. The others still open by their URL, and say what to do. */
export function useOfferedAreas(): (area: string) => boolean {
  const { token, region } = useStore(session);
  const [disabled, setDisabled] = useState<readonly string[]>(FEATURES.flatMap(({ areas }) => areas));
  useEffect(() => {
    let isCurrent = true;
    if (!ON_CONSUL_PORT) void findDisabledAreas().then((found) => isCurrent && setDisabled(found));
    return () => void (isCurrent = false);
  }, [token, region]);
  // Without a token, each page leads to the sign-in form.
  const checksToken = token !== "" && !ON_CONSUL_PORT;
  const permissionsIn = usePermissionsIn(checksToken ? ["*"] : []);
  return (area) => {
    const operation = OPERATIONS[area];
    return !disabled.includes(area) && (!checksToken || operation === undefined || permissionsIn("*").can(operation));
  };
}
