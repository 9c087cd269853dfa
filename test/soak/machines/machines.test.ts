// The production-like cluster, with limits on how long it takes to recover.
import "../../system/compose/first-site.test.js";
import "../../release/machines/operations.test.js";
import "../../release/machines/silent-server.test.js";
