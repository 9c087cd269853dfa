// A namespace's login for an image registry is a variable with the items `username` and `password`.

export const REGISTRY_LOGINS_PREFIX = "nomad/registries/";

const HOST = /^[a-z\d][a-z\d.-]{0,99}(:\d{1,5})?$/;

/** Whether the first part of an image's name is a host, by Docker's rule. */
export const namesRegistry = (image: string): boolean => /^(localhost|[^/]*[.:A-Z][^/]*)\//.test(image.slice(0, 300));

/** Docker Hub has several names. */
export function registryHostOf(image: string): string {
  const host = namesRegistry(image) ? image.slice(0, image.indexOf("/")).toLowerCase() : "docker.io";
  return host.replace(/^(index|registry-1)\.docker\.io$/, "docker.io");
}

/** A path can have neither dots nor colons. Undefined for a text that is no host, so no two hosts share a path. */
export const registryLoginPath = (host: string): string | undefined =>
  HOST.test(host) ? REGISTRY_LOGINS_PREFIX + host.replaceAll(".", "_").replace(":", "~") : undefined;

export const hostOfLoginPath = (path: string): string =>
  path.slice(REGISTRY_LOGINS_PREFIX.length).replaceAll("_", ".").replace("~", ":");
