import type { AclToken } from "@steppe/structs";
import { useEffect, useState } from "preact/hooks";

import { Card, Facts, Page } from "../../components/page.js";
import { Problem } from "../../components/states.js";
import { SignInForm } from "../../components/sign-in-form.js";
import { type Failure, failureOf } from "../../data/failure.js";
import { request } from "../../data/request.js";
import { PORT_API, session, signIn } from "../../data/session.js";
import { useStore } from "../../data/store.js";
import { Ago } from "../../components/time.js";
import { navigate, useRoute } from "../../router.js";

/** Shows the sign-in form or the current token. After signing in, the user returns to the page in `?back`. */
export function SignIn() {
  const { token } = useStore(session);
  const back = useRoute().query.get("back");
  useEffect(() => {
    if (token !== "" && back !== null) navigate(back, { replace: true });
  }, [token, back]);
  return (
    <Page title={token === "" ? "Sign in" : "Signed in"}>
      {token === "" ? <SignInForm /> : <CurrentToken token={token} />}
    </Page>
  );
}

/** A token as Nomad's API or Consul's returns it. */
interface OwnToken extends Partial<Omit<AclToken, "Policies">> {
  readonly Description?: string;
  readonly Policies: readonly (string | { readonly Name: string })[] | null;
}

function CurrentToken({ token }: { token: string }) {
  const [self, setSelf] = useState<OwnToken>();
  const [failure, setFailure] = useState<Failure>();
  useEffect(() => {
    request<OwnToken>("/v1/acl/token/self", { api: PORT_API }).then(setSelf, (error: unknown) =>
      setFailure(failureOf(error)),
    );
  }, [token]);
  return (
    <Card
      title={self?.Name || self?.Description || "Your token"}
      actions={
        <button type="button" onClick={() => signIn("")}>
          Sign out
        </button>
      }
    >
      <div class="inside">
        {failure !== undefined && <Problem failure={failure} />}
        {self !== undefined && (
          <Facts
            facts={[
              ...(self.Type === undefined ? [] : [["Type", self.Type] as const]),
              ["Accessor", <code>{self.AccessorID}</code>],
              [
                "Policies",
                (self.Policies ?? []).map((policy) => (typeof policy === "string" ? policy : policy.Name)).join(", ") ||
                  "–",
              ],
              ["Roles", (self.Roles ?? []).map((role) => role.Name).join(", ") || "–"],
              ["Ends", self.ExpirationTime ? <Ago time={self.ExpirationTime} /> : "never"],
            ]}
          />
        )}
      </div>
    </Card>
  );
}
