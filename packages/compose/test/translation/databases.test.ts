import { expect, test } from "@jest/globals";
import * as fc from "fast-check";

import { dataDirectoryOf } from "../../src/translation/databases.js";

const DATA = "/var/lib/postgresql/data";

function directoryOf(image: string, command: string | string[], files: Record<string, string> = {}, more = {}) {
  const words = typeof command === "string" ? command.match(/\S+/g) : command;
  const mounted = new Map(Object.entries(files).map(([path, text]) => [path, Buffer.from(text)]));
  return dataDirectoryOf({ service: { image, command: words, entrypoint: null, ...more } }, mounted);
}

test.each([
  ["postgres:15", "-c config_file=/etc/pg.conf -D /other", "/etc/pg.conf", "data_directory = '/new' # moved"],
  ["mysql", "", "/etc/mysql/conf.d/a.cnf", "[mysqld]\r\ndatadir=/old\r\ndatadir = /new/\r\n"],
  ["mariadb", "--defaults-file=/my.cnf", "/my.cnf", 'datadir="/new"'],
  ["redis", "redis-server /conf/redis.conf", "/conf/redis.conf", "# dir /old\ndir ../new"],
  ["mongo", "-f /etc/mongod.conf", "/etc/mongod.conf", "storage:\n  dbPath: /new"],
  ["rabbitmq", "", "/etc/rabbitmq/rabbitmq-env.conf", "MNESIA_BASE=/new"],
  ["couchdb", "", "/opt/couchdb/etc/local.d/a.ini", "[couchdb]\ndatabase_dir = /new"],
  ["clickhouse", "", "/etc/clickhouse-server/config.d/a.xml", "  <path>/new/</path>\n      <path>/disk/</path>"],
  ["postgres:15", "sh ./start.sh", "/start.sh", 'export PGDATA="${DIR:-/new}"\nexec docker-entrypoint.sh postgres'],
  ["postgres:15", "start", "/usr/bin/start", "#!/bin/sh\nd=/new; exec gosu postgres postgres \\\n  -D $d"],
  ["mysql", "/start.sh --datadir=/new", "/start.sh", 'exec mysqld "$@"'],
  ["mysql", "", "/etc/my.cnf", "[mysqld]\ndatadir=/new\n[xtrabackup]\ndatadir=/other"],
  ["postgres:15", "/start.sh", "/start.sh", 'su postgres -c "/usr/bin/pg_ctl -D /new start"; tail -f /dev/null'],
  ["redis", "/start.sh", "/start.sh", "cd /; cd tmp; cd -; cd new\nexec redis-server"],
  ["mysql", "/start.sh", "/start.sh", 'echo "datadir=/new" >>/etc/my.cnf\nexec docker-entrypoint.sh "$@"'],
])("%s %s has its data where %s says", (image, command, path, text) => {
  expect(directoryOf(image, command, { [path]: text })).toBe("/new");
});

test("a file counts only if the server reads it, and an option overrides it", () => {
  const files = { "/a/main.conf": "include_dir 'conf.d'", "/a/conf.d/b.conf": "data_directory '/new'" };
  expect(directoryOf("postgres:15", "", files)).toBe(DATA);
  expect(directoryOf("postgres:15", "-c config_file=/a/main.conf", files)).toBe("/new");
  expect(directoryOf("postgres:15", "-c config_file=/a/main.conf -c data_directory=/own", files)).toBe("/own");
});

test.each([
  ['exec postgres -D "$PGDATA"', DATA],
  ["PGDATA=$PGDATA/new docker-entrypoint.sh postgres", `${DATA}/new`],
  ["postgres -D $(pwd)", `${DATA}/$(pwd)`],
  ["pg_basebackup -D /copy && postgres", DATA],
  ["chown postgres /dump; gosu postgres pg_dump -h db postgres", undefined],
])("the script `%s` has its data in %s", (script, expected) => {
  expect(directoryOf("postgres:15", ["sh", "-c", script])).toBe(expected);
  expect(directoryOf("postgres:15", ["-c", script], {}, { entrypoint: ["sh"] })).toBe(expected);
  expect(directoryOf("postgres:15", "/start.sh", { "/start.sh": script })).toBe(expected);
});

test("an argument that no shell reads ends no command", () => {
  expect(directoryOf("redis", "redis-server --requirepass #a&b --dir /new")).toBe("/new");
});

test("the last line of a script decides, whatever comes before it", async () => {
  const pieces = fc.array(fc.constantFrom(..."$ { } :- = a a=$a$a # ; ' \n /start.sh postgres -D".split(" "), " "));
  const property = fc.property(pieces, (before) => {
    const script = `${before.join("")}\npostgres -D /new`;
    expect(directoryOf("postgres:15", "/start.sh", { "/start.sh": script })).toBe("/new");
  });
  await fc.assert(property, { seed: 1 });
});
