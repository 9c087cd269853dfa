// Also limits how long the queries take to move.
import "../cluster/silent-server.test.js";
