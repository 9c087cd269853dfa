// Sends random extreme requests, and limits how long a small job may wait meanwhile.
import "../../release/api/extremes.test.js";
