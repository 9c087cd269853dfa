import { Type } from "@sinclair/typebox";
import {
  DomainStatusSchema,
  IngressCertificatesSchema,
  IngressRoutesSchema,
  IngressSettingsSchema,
  IngressStatusSchema,
} from "@steppe/structs";

import { defineEndpoints } from "../endpoint.js";

export const httpsEndpoints = defineEndpoints({
  getIngress: {
    method: "GET",
    path: "/v1/ingress",
    kind: "read",
    capability: "operator:read",
    responseSchema: IngressStatusSchema,
    summary: "The certificate authority of the ingress, and its proxies with their public addresses.",
  },
  setIngress: {
    method: "PUT",
    path: "/v1/ingress",
    kind: "write",
    capability: "management",
    body: "required",
    bodySchema: IngressSettingsSchema,
    responseSchema: IngressStatusSchema,
    summary: "Registers with an ACME authority, accepts its terms, and orders certificates from it.",
  },
  deleteIngress: {
    method: "DELETE",
    path: "/v1/ingress",
    kind: "write",
    capability: "management",
    responseTypes: [],
    summary: "Forgets the ACME account. Certificates stay until they expire.",
  },
  listJobDomains: {
    method: "GET",
    path: "/v1/job/:id+/domains",
    kind: "read",
    capability: "read-job",
    responseSchema: Type.Array(DomainStatusSchema),
    summary: "The job's HTTPS domains, each with its certificate's expiry or the reason why it has none.",
  },
  retryJobDomains: {
    method: "PUT",
    path: "/v1/job/:id+/domains/retry",
    kind: "write",
    capability: "submit-job",
    responseSchema: Type.Array(DomainStatusSchema),
    summary: "Repeats the job's failed orders of certificates as soon as the rate limits allow.",
  },
  /** These two are called by node agents that run a proxy, and authorized by the node's secret. */
  getNodeIngressRoutes: {
    method: "GET",
    path: "/v1/node/:id/ingress/routes",
    kind: "read",
    blocking: true,
    capability: "none",
    responseSchema: IngressRoutesSchema,
    summary: "A node agent reads the domains and their instances.",
  },
  getNodeIngressCertificates: {
    method: "GET",
    path: "/v1/node/:id/ingress/certificates",
    kind: "read",
    blocking: true,
    capability: "none",
    responseSchema: IngressCertificatesSchema,
    summary: "A node agent reads the certificates and their keys.",
  },
});
