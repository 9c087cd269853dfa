// Limits how long a name takes to follow Patroni's new primary. This installs Patroni with pip.
import "../../release/keys/patroni.test.js";
