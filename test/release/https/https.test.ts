// Also releases, faults and renewals under steady calls.
import "../../system/https/https.test.js";
