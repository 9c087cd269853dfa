import { ImageBlobsSchema, ImageListSchema, ImagePushSchema, ImagePushStatusSchema } from "@steppe/structs";

import { defineEndpoints } from "../endpoint.js";

export const imageEndpoints = defineEndpoints({
  listImages: {
    method: "GET",
    path: "/v1/images",
    kind: "read",
    capability: "read-job|submit-job",
    responseSchema: ImageListSchema,
    summary: "The images that the servers store for the namespace, and the processors of its nodes.",
  },
  pushImage: {
    method: "PUT",
    path: "/v1/images/push",
    kind: "write",
    capability: "submit-job",
    body: "required",
    bodySchema: ImagePushSchema,
    responseSchema: ImagePushStatusSchema,
    summary: "Begins or continues a push. Upload what is `Missing`, and repeat it until `IsComplete`.",
  },
  uploadImageBlob: {
    method: "PUT",
    path: "/v1/image/:digest/blob/:blob",
    kind: "stream",
    readsState: "current",
    capability: "submit-job",
    responseTypes: [],
    summary: "Stores the configuration or a layer of a push. The body is compressed with gzip.",
  },
  /** These two are called by node agents, and authorized by the node's secret. */
  getNodeImage: {
    method: "GET",
    path: "/v1/node/:id/image/:digest",
    kind: "read",
    capability: "none",
    responseSchema: ImageBlobsSchema,
    summary: "A node agent reads which files an image has.",
  },
  getNodeImageBlob: {
    method: "GET",
    path: "/v1/node/:id/image/:digest/blob/:blob",
    kind: "stream",
    readsState: "current",
    capability: "none",
    responseTypes: ["application/octet-stream"],
    summary: "A node agent reads a file of an image.",
  },
});
