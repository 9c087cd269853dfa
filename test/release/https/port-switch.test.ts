// Also the reloads that wait for the limits of a hold and a diversion.
import "../../../packages/client/test/hooks/https/port-switch.system.test.js";
