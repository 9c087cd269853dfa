// The production-like cluster, with limits on how long it takes to recover.
import "../machines/compose.test.js";
import "../machines/operations.test.js";
import "../machines/silent-server.test.js";
