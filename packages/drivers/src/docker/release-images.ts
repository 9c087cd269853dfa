// Brings an image to the node for a release, before any task needs it.
import { errorMessage } from "@steppe/shared";
import { type ImagePull, type ImageReport, isStoredImage, registryHostOf } from "@steppe/structs";

import type { EngineConnection } from "../container/container-host.js";
import { RELEASE } from "../container/image-cleaner.js";
import { parseReference, reportOf } from "../container/image-details.js";
import type { ImageRequest } from "../container/images.js";
import { tenantOf } from "../container/tenants.js";
import { errors } from "../contract/errors.js";

/** @throws `imageFailed`, `noRoomForImage` */
export async function pullForRelease(
  { images, stored }: EngineConnection,
  { Image: image, Digests: digests, Policy: policy, Login, Namespace: namespace = "", NamespaceIndex }: ImagePull,
  settings: Pick<ImageRequest, "timeoutMs" | "activityTimeoutMs" | "credentials">,
  signal: AbortSignal,
): Promise<ImageReport> {
  const owner = { namespace, namespaceIndex: NamespaceIndex };
  const tenant = tenantOf(owner);
  const request: ImageRequest = {
    ...settings,
    image,
    tenant,
    allocationId: RELEASE,
    forcePull: true,
    // The caller chooses the digests, which can name another registry than the one that the login is for.
    storedLogin: (pulled) => Promise.resolve((registryHostOf(pulled) === registryHostOf(image) && Login) || undefined),
    softFail: false,
    notify: () => undefined,
    signal,
  };
  const report = async (reference: string, more: Partial<ImageReport> = {}): Promise<ImageReport> => {
    const details = await images.find({ image: reference, tenant });
    if (!details) throw errors.imageFailed({ image, reason: "the node lacks it, and the pull policy is `never`" });
    return { ...reportOf(details, parseReference(image).name), IsPulled: false, Warning: "", ...more };
  };
  if (isStoredImage(image)) {
    const id = await stored.ensure(image, {
      ...owner,
      allocationId: RELEASE,
      notify: request.notify,
      abort: request.signal,
    });
    return await report(id, { Digest: image, IsPulled: true });
  }
  if (digests.length > 0)
    return await report(
      (await images.findOneOf(digests, RELEASE, tenant)) ?? (await images.pullOneOf(digests, request)),
    );
  const known = await images.find(request);
  if (policy === "never" || (known && policy === "missing")) return await report(image);
  try {
    return await report(await images.ensure(request), { IsPulled: true });
  } catch (error) {
    // An image that was built or loaded on the node has no newer version in a registry.
    if (!known || known.RepoDigests?.length) throw error;
    return await report(image, { Warning: errorMessage(error) });
  }
}
