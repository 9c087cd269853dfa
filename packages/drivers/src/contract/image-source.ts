import type { ImageBlob } from "@steppe/structs";

export interface WantedImage {
  readonly namespace: string;
  readonly digest: string;
  readonly allocationId: string;
}

/** Where a driver gets the images that the cluster stores. */
export interface ImageSource {
  /** The configuration, and then the layers. */
  blobs(image: WantedImage): Promise<readonly ImageBlob[]>;
  /** The stream fails before its end if the file does not match its digest. */
  read(image: WantedImage, blob: ImageBlob): Promise<AsyncIterable<Buffer>>;
}
