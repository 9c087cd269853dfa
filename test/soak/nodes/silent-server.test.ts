// Also limits how long the queries take to move.
import "../../cluster/nodes/silent-server.test.js";
