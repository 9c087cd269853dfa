// Brings an image to the node for a release or a move, before any task needs it.
import { errorMessage } from "@steppe/shared";
import { type ImagePull, type ImageReport, isStoredImage, registryHostOf } from "@steppe/structs";

import { ConfigReader } from "../config/config-reader.js";
import type { ArchiveDownload } from "../contract/driver.js";
import { errors } from "../contract/errors.js";
import type { EngineConnection } from "./container-host.js";
import { RELEASE } from "./image-cleaner.js";
import { inspectImage, parseReference, reportOf } from "./image-details.js";
import type { ImageRequest } from "./images.js";
import type { LoadingTask } from "./loaded-images.js";
import { tenantOf } from "./tenants.js";

export type PullSettings = Pick<ImageRequest, "timeoutMs" | "activityTimeoutMs" | "credentials" | "libpod">;

/** The `config` of the task for which the image is pulled, as far as the request has it. */
export function taskConfigOf({ Image: image, Config, Login, IsOwnLogin }: ImagePull): ConfigReader {
  const login = IsOwnLogin && Login && { username: Login.Username, password: Login.Password };
  return new ConfigReader({ ...Config, image, auth: [{ tls_verify: Config?.["tls_verify"], ...login }] });
}

/** The task for which an archive is loaded ahead. The names in the archive end with its directories. */
export function loadingTaskOf(
  { Namespace: namespace = "", NamespaceIndex }: ImagePull,
  archive: ArchiveDownload,
  abort: AbortSignal,
): LoadingTask {
  return { ...archive, namespace, namespaceIndex: NamespaceIndex, allocationId: RELEASE, abort };
}

/** @throws `imageFailed` */
export async function reportLoaded(
  { engine }: EngineConnection,
  { Image: image }: ImagePull,
  id: string,
): Promise<ImageReport> {
  const details = await inspectImage(engine, id);
  if (!details) throw errors.imageFailed({ image, reason: "the image is missing after the load" });
  return { ...reportOf(details, parseReference(image).name), IsPulled: false, Warning: "" };
}

/** @throws `imageFailed`, `noRoomForImage` */
export async function pullForRelease(
  { images, stored }: EngineConnection,
  pull: ImagePull,
  findSettings: () => Promise<PullSettings>,
  signal: AbortSignal,
): Promise<ImageReport> {
  const { Image: image, Digests: digests, Policy: policy, Login, Namespace: namespace = "", NamespaceIndex } = pull;
  const owner = { namespace, namespaceIndex: NamespaceIndex };
  const tenant = tenantOf(owner);
  const notify = (): void => undefined;
  const report = async (reference: string, more: Partial<ImageReport> = {}): Promise<ImageReport> => {
    const details = await images.find({ image: reference, tenant });
    if (!details) throw errors.imageFailed({ image, reason: "the node lacks it, and the pull policy is `never`" });
    return { ...reportOf(details, parseReference(image).name), IsPulled: false, Warning: "", ...more };
  };
  if (isStoredImage(image)) {
    const id = await stored.ensure(image, { ...owner, allocationId: RELEASE, notify, abort: signal });
    return await report(id, { Digest: image, IsPulled: true });
  }
  // A credential helper can need the network too. As at a task's start, it is not run for a digest that the engine has.
  const present = await images.findOneOf(digests, RELEASE, tenant);
  if (present !== undefined) return await report(present);
  // The caller chooses the digests, which can name another registry than the one that the login is for.
  const storedLogin: ImageRequest["storedLogin"] = (pulled) =>
    Promise.resolve((registryHostOf(pulled) === registryHostOf(image) && Login) || undefined);
  const request: ImageRequest = {
    ...(await findSettings()),
    image,
    tenant,
    allocationId: RELEASE,
    forcePull: true,
    ...(pull.IsOwnLogin ? { isPrivate: true } : { storedLogin }),
    softFail: taskConfigOf(pull).boolean("auth_soft_fail"),
    notify,
    signal,
  };
  if (digests.length > 0) return await report(await images.pullOneOf(digests, request));
  const known = await images.find(request);
  // Only Podman's own API resolves a short name as its tasks do.
  const reference = known && request.libpod ? known.Id : image;
  if (policy === "never" || (known && policy === "missing")) return await report(reference);
  try {
    return await report(await images.ensure(request), { IsPulled: true });
  } catch (error) {
    // An image that was built or loaded on the node has no newer version in a registry.
    if (!known || known.RepoDigests?.length) throw error;
    return await report(reference, { Warning: errorMessage(error) });
  }
}
