// The cells of the table that `table.cluster.test.ts` leaves out.
import { testCells, withCluster } from "./cases.js";

testCells(withCluster(), "release");
