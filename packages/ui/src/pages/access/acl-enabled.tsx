import type { ComponentChildren } from "preact";

import { Empty } from "../../components/states.js";
import { WhenLoaded } from "../../components/when-loaded.js";
import { isAclDisabled } from "../../data/failure.js";
import type { Live } from "../../data/live.js";

/** Whether ACLs are enabled. Assumed to be true unless a request has failed because they are not. */
export const isAclEnabled = ({ failure }: Live<unknown>): boolean => failure === undefined || !isAclDisabled(failure);

/** Renders the live query, or instructions for enabling ACLs if they are disabled. */
export function WhenAclEnabled<T>({ live, children }: { live: Live<T>; children: (value: T) => ComponentChildren }) {
  if (isAclEnabled(live)) return <WhenLoaded live={live}>{children}</WhenLoaded>;
  return (
    <Empty title="This cluster has no access control">
      <p>
        Everybody who reaches an agent can do everything. Turn on ACLs in the configuration of all servers, then create
        a token:
      </p>
      <pre>
        <code>{"acl {\n  enabled = true\n}\n\nsteppe acl bootstrap"}</code>
      </pre>
    </Empty>
  );
}
