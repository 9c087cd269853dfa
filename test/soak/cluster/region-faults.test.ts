// Strikes two regions with random faults while work is dispatched through both.
import "../../release/cluster/region-faults.test.js";
