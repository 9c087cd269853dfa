import { decryptItems } from "@steppe/access";
import { type ReadView, variableKey } from "@steppe/state";
import { registryHostOf, type RegistryLogin, registryLoginPath } from "@steppe/structs";

/** The login that a namespace has stored for the registry of an image. Only nodes may get it. */
export function registryLoginOf(
  { state, keyring }: { readonly state: ReadView; readonly keyring: Parameters<typeof decryptItems>[0] },
  namespace: string,
  image: string,
): RegistryLogin | null {
  const path = registryLoginPath(registryHostOf(image));
  const row = path && state.get("variables", variableKey(namespace, path));
  if (!row) return null;
  const { username = "", password = "" } = decryptItems(keyring, row) ?? {};
  return { Username: username, Password: password };
}
