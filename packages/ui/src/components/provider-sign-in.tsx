import { useEffect, useRef, useState } from "preact/hooks";

import { useAction } from "./dialog.js";
import { Problem } from "./states.js";
import {
  type AuthMethod,
  browserMethods,
  redirectToProvider,
  parseCallback,
  takeReturnPath,
  tokenFor,
} from "../data/oidc.js";
import { signIn } from "../data/session.js";
import { paths } from "../paths.js";
import { navigate, returnPath, useRoute } from "../router.js";

/** Shows a button for each identity provider, and completes the sign-in after the provider's redirect. */
export function ProviderSignIn() {
  const { query } = useRoute();
  const [methods, setMethods] = useState<readonly AuthMethod[]>([]);
  const chosen = useRef("");
  const leaving = useAction(() => redirectToProvider(chosen.current, returnPath()));
  const arriving = useAction(async () => {
    const returned = parseCallback(query);
    if (returned === undefined) return;
    // Remove the code from the URL and the history.
    const back = takeReturnPath();
    navigate(back === "" ? paths.signIn : `${paths.signIn}?back=${encodeURIComponent(back)}`, { replace: true });
    signIn(await tokenFor(returned));
  });
  useEffect(() => {
    arriving.start();
    // The request fails if ACLs are disabled. Then no providers are shown.
    browserMethods().then(setMethods, () => setMethods([]));
  }, []);
  const leave = (method: string): void => {
    chosen.current = method;
    leaving.start();
  };
  const failure = arriving.failure ?? leaving.failure;
  if (methods.length === 0 && failure === undefined) return null;
  return (
    <div class="stack">
      {failure !== undefined && <Problem failure={failure} title="The sign-in failed" />}
      {methods.map(({ Name }) => (
        <div class="row" key={Name}>
          <button type="button" disabled={leaving.busy || arriving.busy} onClick={() => leave(Name)}>
            Sign in with {Name}
          </button>
        </div>
      ))}
    </div>
  );
}
