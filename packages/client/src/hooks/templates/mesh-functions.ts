import { CONSUL_PREFIX } from "@steppe/api";
import type { MeshLeaf, MeshRoots } from "@steppe/structs";
import { type TemplateFunction, textOf } from "@steppe/template";

import type { ClusterData } from "./template-data.js";

const PREFIX = `${CONSUL_PREFIX}/v1/agent/connect/ca`;

/** The certificates with which a program joins the mesh (consul-template's documentation, "API Functions"). */
export function meshFunctions({ read, require }: ClusterData): Record<string, TemplateFunction> {
  return {
    caLeaf: (service = "") => {
      const name = textOf(service);
      if (name === "") throw new Error("caLeaf needs the name of a service");
      const wanted = { path: `${PREFIX}/leaf/${encodeURIComponent(name)}`, label: `connect.caleaf(${name})` };
      const leaf = read(wanted) as MeshLeaf | null | undefined;
      if (!leaf) require(wanted);
      // The rendering is discarded while the leaf is missing, but it must reach the template's other dependencies.
      return leaf ?? { CertPEM: "", PrivateKeyPEM: "", SerialNumber: "", Service: name, ServiceURI: "" };
    },
    caRoots: () => {
      const wanted = { path: `${PREFIX}/roots`, label: "connect.caroots" };
      const roots = (read(wanted) as MeshRoots | null | undefined)?.Roots ?? [];
      // The authority is created with its first leaf, and a file without roots would keep a program from starting.
      if (roots.length === 0) require(wanted);
      return roots.map(({ ID, Name, RootCert, Active }) => ({ ID, Name, RootCertPEM: RootCert, Active }));
    },
  };
}
