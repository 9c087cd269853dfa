// Kills the leader under 200 hosts and 1,000 instances.
import "../../cluster/controller/leader-kill.test.js";
