import type { AclToken } from "@steppe/structs";
import { useState } from "preact/hooks";

import { failureOf, RequestError } from "../data/failure.js";
import { request } from "../data/request.js";
import { ON_CONSUL_PORT, PORT_API, signIn } from "../data/session.js";
import { useAction } from "./dialog.js";
import { Card } from "./page.js";
import { ProviderSignIn } from "./provider-sign-in.js";
import { Problem } from "./states.js";

export function SignInForm({ title }: { title?: string }) {
  const [secret, setSecret] = useState("");
  const { busy, failure, start } = useAction(async () => {
    const token = secret.trim();
    // Verify the token before storing it, so that a wrong one is reported at once.
    await request<AclToken>("/v1/acl/token/self", { api: PORT_API, token }).catch((error: unknown) => {
      const { status } = failureOf(error);
      if (status !== 401 && status !== 403 && status !== 404) throw error;
      throw new RequestError(400, "No token has this secret. It may be mistyped, expired or deleted");
    });
    signIn(token);
  });
  return (
    <Card title={title}>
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
        {!ON_CONSUL_PORT && <ProviderSignIn />}
        <p class="muted">
          No token yet? The first one comes from <code>steppe acl bootstrap</code>, or after{" "}
          <code>steppe cluster init</code> from <code>steppe acl token self</code> as root on a server; others are made
          under Tokens.
        </p>
      </form>
    </Card>
  );
}
