// Tags: never-repeat
// Twenty rounds instead of five.
import "../../cluster/cluster/kill.test.js";
