import { CONSUL_SCENARIOS } from "./consul.js";
import { MESH_SCENARIOS } from "./mesh.js";
import { NOMAD_JOB_SCENARIOS } from "./nomad-jobs.js";
import { NOMAD_SCENARIOS } from "./nomad.js";

export const SCENARIOS = [
  { api: "nomad", scenarios: [...NOMAD_JOB_SCENARIOS, ...NOMAD_SCENARIOS] },
  { api: "consul", scenarios: [...CONSUL_SCENARIOS, ...MESH_SCENARIOS] },
] as const;
