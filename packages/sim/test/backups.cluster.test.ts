import { testBackups } from "./backup-runs.js";

testBackups(19);
