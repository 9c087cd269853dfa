import { sendLimitedRequest } from "@steppe/api";
import type { ImageHistory, ImageSource, WantedImage } from "@steppe/drivers";
import { addressesIn } from "@steppe/shared/destinations";
import type { ImageBlob } from "@steppe/structs";

import type { PoolRequest, ServerPool } from "./server-pool.js";

/** A server that lacks a file first asks the others, and then opens the backups. */
const IDLE_TIMEOUT_MS = 60_000;
const isLinkLocal = addressesIn("169.254.0.0/16", "fe80::/10", "fd00:ec2::/32");
/** A registry can be on the node, but its redirects must not lead to a cloud's metadata. */
const destinationRule = (address: string): string | undefined =>
  isLinkLocal(address) ? "a registry cannot have a link-local address" : undefined;

/** Reads stored images from the servers, with the node's secret. */
export function imagesOfServers(pool: () => ServerPool, nodeId: string, history: ImageHistory): ImageSource {
  const request = ({ namespace, digest, allocationId: allocation }: WantedImage, rest = ""): PoolRequest => ({
    method: "GET",
    path: `/v1/node/${nodeId}/image/${digest}${rest}?${new URLSearchParams({ namespace, allocation }).toString()}`,
    timeoutMs: IDLE_TIMEOUT_MS,
  });
  return {
    ...history,
    blobs: async (image) => (await pool().request<{ Blobs: ImageBlob[] }>(request(image))).data.Blobs,
    read: (image, { Digest }, signal) => pool().stream({ ...request(image, `/blob/${Digest}`), signal }),
    sendToRegistry: (url, request) =>
      sendLimitedRequest(url, { ...request, idleTimeoutMs: IDLE_TIMEOUT_MS, destinationRule }),
  };
}
