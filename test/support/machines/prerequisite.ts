import { missingPrograms, missingRoot } from "../prerequisite.js";
import { UNIFIED_CGROUPS } from "./machine.js";

/** Why this host cannot run machines, or undefined if it can. */
export const missingForMachines =
  missingRoot ??
  missingPrograms("debootstrap", "unshare", "nsenter", "pivot_root", "flock", "dpkg-deb", "ip") ??
  (UNIFIED_CGROUPS === undefined ? "no cgroups of version 2 are mounted" : undefined);
