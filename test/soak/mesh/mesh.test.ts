// Limits the time until an intention takes effect, keeps the node agents away for ten seconds, and updates ten times.
import "../../release/mesh/mesh.test.js";
