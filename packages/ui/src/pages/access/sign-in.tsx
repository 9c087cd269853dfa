import type { AclToken } from "@steppe/structs";
import { useEffect, useState } from "preact/hooks";

import { Card, Facts, Page } from "../../components/page.js";
import { Problem } from "../../components/states.js";
import { useAction } from "../../components/dialog.js";
import { type Failure, failureOf, RequestError } from "../../data/failure.js";
import { request } from "../../data/request.js";
import { session, signIn } from "../../data/session.js";
import { useStore } from "../../data/store.js";
import { Ago } from "../../components/time.js";
import { navigate, useRoute } from "../../router.js";
import { ProviderSignIn } from "./provider-sign-in.js";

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

function SignInForm() {
  const [secret, setSecret] = useState("");
  const { busy, failure, start } = useAction(async () => {
    const token = secret.trim();
    // Verify the token before storing it, so that a wrong one is reported at once.
    await request<AclToken>("/v1/acl/token/self", { token }).catch((error: unknown) => {
      const { status } = failureOf(error);
      if (status !== 401 && status !== 403 && status !== 404) throw error;
      throw new RequestError(400, "No token has this secret. It may be mistyped, expired or deleted");
    });
    signIn(token);
  });
  return (
    <Card>
      <form
        class="inside stack sign-in"
        onSubmit={(event) => {
          event.preventDefault();
          start();
        }}
      >
        <label class="field">
          The secret of your token
          <input
            type="password"
            autocomplete="current-password"
            required
            value={secret}
            onInput={(event) => setSecret(event.currentTarget.value)}
          />
          <small>Your other tabs are signed in too. You are signed out when you close the last one.</small>
        </label>
        {failure !== undefined && <Problem failure={failure} title="This token is not valid" />}
        <div class="row">
          <button type="submit" class="primary" disabled={busy}>
            Sign in
          </button>
        </div>
        <ProviderSignIn />
        <p class="muted">
          No token yet? The first one comes from <code>steppe acl bootstrap</code>; others are made under Tokens.
        </p>
      </form>
    </Card>
  );
}

function CurrentToken({ token }: { token: string }) {
  const [self, setSelf] = useState<AclToken>();
  const [failure, setFailure] = useState<Failure>();
  useEffect(() => {
    request<AclToken>("/v1/acl/token/self").then(setSelf, (error: unknown) => setFailure(failureOf(error)));
  }, [token]);
  return (
    <Card
      title={self?.Name || "Your token"}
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
              ["Type", self.Type],
              ["Accessor", <code>{self.AccessorID}</code>],
              ["Policies", (self.Policies ?? []).join(", ") || "–"],
              ["Roles", (self.Roles ?? []).map((role) => role.Name).join(", ") || "–"],
              ["Ends", self.ExpirationTime ? <Ago time={self.ExpirationTime} /> : "never"],
            ]}
          />
        )}
      </div>
    </Card>
  );
}
