import { defineErrors } from "@steppe/shared";

export const errors = defineErrors({
  blobDamaged: { message: "the content of the layer {digest} does not match its digest and size", status: 400 },
  blobStalled: { message: "the transfer of a layer has made no progress for {seconds} seconds", status: 504 },
  blobUnavailable: {
    message: "neither a server in reach nor a backup has a layer of the image: push it again",
    status: 503,
  },
  noRoomForImage: {
    message:
      "server {server} has no room for a layer of {neededMB} MB: its disk has {freeMB} MB free, " +
      "and images leave {reserveMB} MB free. Make room on that disk",
    status: 409,
  },
  uploadInterrupted: { message: "the layer is not stored, and has to be sent again: {reason}", status: 503 },
  noImageMajority: {
    message: "the image is not stored, because {needed} of {count} servers must have it: {reasons}",
    status: 503,
  },
  onlyCopy: {
    message:
      "only server {server} has some stored images: wait until `steppe cluster health` shows that they are copied",
    status: 409,
  },
  noRoomForMajority: { message: "the image is not stored, because {reasons}", status: 409 },
});

export const hasCode = (error: unknown, code: string): boolean => (error as { code?: unknown } | null)?.code === code;
