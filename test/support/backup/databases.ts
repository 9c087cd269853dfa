// Databases under steady writes, whose sums show a copy that is not of one instant. Small buffers and frequent
// checkpoints make a short copy span many writes to the data files, as the copy of a large database does.
import { readdirSync } from "node:fs";

import { notYet, until } from "../until.js";
import { type BackupSite, shell } from "./site.js";

export interface Database {
  /** The task. It creates /data/ready once it writes. */
  readonly script: (rows: number) => string;
  /** Opens a copy in the current directory, and prints two sums that must be equal, and the number of commits. */
  readonly check: () => string;
}

const AS_NOBODY = "setpriv --reuid=nobody --regid=nogroup --clear-groups";
const postgresPath = (): string =>
  `export PATH=$PATH:/usr/lib/postgresql/${readdirSync("/usr/lib/postgresql").at(-1)}/bin`;
const MARIADB =
  "/usr/sbin/mariadbd --no-defaults --skip-networking --skip-grant-tables --innodb-log-file-size=8M --innodb-buffer-pool-size=16M --innodb-use-native-aio=0";
const python = (program: string): string => `/usr/bin/python3 - <<'END'\n${program}\nEND`;

export const DATABASES = {
  postgres: {
    script: (rows) => `${postgresPath()}; export PGHOST=/tmp PGUSER=postgres
      initdb -N -k --wal-segsize=1 -U postgres /data/pg; pg_ctl -w -D /data/pg -o "-k /tmp -h ''" start
      pgbench -q -i -I dtGvp -s ${Math.ceil(rows / 100_000)}; touch /data/ready
      while echo 'checkpoint;'; do sleep 0.2; done | psql -q &
      exec pgbench -n -c 2 -R 100 -T 99999`,
    check:
      () => `${postgresPath()}; rm -f pg/postmaster.pid; export PGHOST=$(${AS_NOBODY} mktemp -d -p /dev/shm) PGUSER=postgres
      trap '${AS_NOBODY} pg_ctl -s -D pg -m immediate stop' EXIT
      ${AS_NOBODY} pg_ctl -s -w -t 300 -D pg -l $PGHOST/log -o "-F -k $PGHOST -h ''" start
      psql -AtF ' ' -c 'select (select sum(abalance) from pgbench_accounts), sum(delta), count(*) from pgbench_history'`,
  },
  mariadb: {
    script: (rows) => `${MARIADB} --datadir=/data --socket=/tmp/socket &
      sql() { mariadb --no-defaults -S /tmp/socket "$@"; }
      until sql -e 'create database b'; do sleep 0.2; done
      sql b -e "create table a (id int primary key, v int, pad char(200)) select seq id, 0 v, md5(seq) pad from seq_1_to_${rows}; create table h (id serial, v int)"
      touch /data/ready
      yes "set @i = 1 + floor(rand() * ${rows}); begin; update a set v = v + 7 where id = @i; insert h (v) values (7); commit; do sleep(0.005);" | sql b`,
    check:
      () => `socket=$(mktemp -u -p /dev/shm); ${MARIADB} --user=nobody --datadir=$PWD --tmpdir=/dev/shm --socket=$socket 2>/dev/null &
      server=$!; disown; trap 'kill -9 $server' EXIT
      sql() { mariadb --no-defaults -N -S $socket -e "$1"; }
      until sql 'do 1' 2>/dev/null; do kill -0 $server; sleep 0.2; done
      [ "$(sql 'check table b.a, b.h' | grep -c OK)" = 2 ]
      sql 'select (select sum(v) from b.a), sum(v), count(*) from b.h'`,
  },
  sqlite: {
    script: (rows) =>
      `exec ${python(`import random, sqlite3, time
db = sqlite3.connect("/data/db")
db.executescript("""create table a (id integer primary key, v, pad); create table h (v);
  with recursive s(i) as (select 1 union all select i + 1 from s where i < ${rows}) insert into a select i, 0, randomblob(200) from s;
  pragma journal_mode = wal; pragma synchronous = off; pragma wal_autocheckpoint = 20""")
open("/data/ready", "w")
random.seed(1)
while True:
  db.execute("update a set v = v + 7 where id = ?", (random.randint(1, ${rows}),)); db.execute("insert into h values (7)")
  db.commit(); time.sleep(0.002)`)}`,
    check: () => `[ "$(sqlite3 db 'pragma integrity_check')" = ok ]
      sqlite3 -separator ' ' db 'select (select sum(v) from a), sum(v), count(*) from h'`,
  },
  // A store into a mapped page that is dirty changes none of the file's times.
  mapped: {
    script: () =>
      `exec ${python(`import itertools, mmap, time
file = open("/data/map", "w+b"); file.truncate(4096); counter = mmap.mmap(file.fileno(), 0); log = open("/data/log", "ab", 0)
open("/data/ready", "w")
for number in itertools.count(1):
  counter[:10] = b"%10d" % number; log.write(b"."); time.sleep(0.005)`)}`,
    check: () =>
      `mapped=$(head -c 10 map); logged=$(stat -c %s log); echo $((mapped - (mapped == logged + 1))) $logged $logged`,
  },
} satisfies Record<string, Database>;

export type DatabaseName = keyof typeof DATABASES;

export async function startDatabase(site: BackupSite, name: DatabaseName, rows: number): Promise<string> {
  const directory = await site.runJob(name, DATABASES[name].script(rows));
  await until(() => shell("ls ready", directory).catch(notYet), `${name} to write`);
  return directory;
}

/** Saves and restores the database. Resolves with the number of commits in the copy, or with what is wrong with it. */
export async function roundTrip(site: BackupSite, name: DatabaseName): Promise<number | string> {
  await site.ok(`backup now ${name}`);
  await site.ok(`backup restore ${name} -as copy -node b`);
  await shell("chmod o+x b", site.path());
  const printed = await shell(DATABASES[name].check(), await site.directoryOf("copy_data")).catch((error: Error) =>
    error.message.slice(-200),
  );
  await site.ok("volume delete -type host copy_data");
  const [, left, right, commits] = /^(-?\d+)\s(-?\d+)\s(\d+)$/.exec(printed) ?? [];
  return commits !== undefined && left === right ? Number(commits) : printed;
}
