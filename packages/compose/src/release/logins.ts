// How to ask a running database whether it accepts a password, with the client that its image has.
import { copiesOf } from "./copies.js";
import type { ObservedJob, PasswordChange } from "./model.js";

/** The usual images trust callers on loopback, so a login goes to the container's own address. */
const PREPARE = 'IFS= read -r password; set -- $(hostname -i); file() { [ -z "$1" ] || cat "$1"; }';
const POSTGRES = `user=\${POSTGRES_USER:-$(file "$POSTGRES_USER_FILE")}
PGPASSWORD=$password PGCONNECT_TIMEOUT=5 exec psql -Xw -h "$1" -U "\${user:-postgres}" -d template1 -c "select 1"`;
const mysql = (user: string): string => `client=$(command -v mariadb || command -v mysql)
MYSQL_PWD=$password exec "$client" --no-defaults --connect-timeout=5 -h "$1" -u "${user}" -e "select 1"`;
const MYSQL_USER = '${MARIADB_USER:-${MYSQL_USER:-$(file "${MARIADB_USER_FILE:-$MYSQL_USER_FILE}")}}';
// Both shells, and RabbitMQ's command, ask for a password that their arguments lack.
const MONGO = `user=\${MONGO_INITDB_ROOT_USERNAME:-$(file "$MONGO_INITDB_ROOT_USERNAME_FILE")}
printf '%s\\n' "$password" |
  HOME=/tmp "$(command -v mongosh || command -v mongo)" --host "$1" --authenticationDatabase admin --eval 1 -u "$user" -p`;
const RABBITMQ = `printf '%s\\n' "$password" | rabbitmqctl authenticate_user "\${RABBITMQ_DEFAULT_USER:-guest}"`;

/** By a setting of those images: a script that exits with 0 if it can log in with the password on its input. */
const LOGINS: Readonly<Record<string, string>> = {
  POSTGRES_PASSWORD: POSTGRES,
  MYSQL_PASSWORD: mysql(MYSQL_USER),
  MARIADB_PASSWORD: mysql(MYSQL_USER),
  MYSQL_ROOT_PASSWORD: mysql("root"),
  MARIADB_ROOT_PASSWORD: mysql("root"),
  MONGO_INITDB_ROOT_PASSWORD: MONGO,
  RABBITMQ_DEFAULT_PASS: RABBITMQ,
};

export const PASSWORD_SETTINGS = Object.keys(LOGINS);
/** Matches the settings that name the users of those passwords. */
export const USER_SETTING = /(POSTGRES|MYSQL|MARIADB|MONGO_INITDB_ROOT|RABBITMQ_DEFAULT)_USER/;

/** A command for the database's task, to be given a password as one line. Undefined if the database does not run. */
export function loginOf(
  main: ObservedJob | undefined,
  { group, setting }: PasswordChange,
): { allocationID: string; command: string[] } | undefined {
  const copy = main && copiesOf(main, group).find(({ ClientStatus }) => ClientStatus === "running");
  return copy && { allocationID: copy.ID, command: ["sh", "-c", `${PREPARE}\n${LOGINS[setting]}`] };
}
