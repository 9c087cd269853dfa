#!/bin/sh
# build-images.sh DIRECTORY NAME...: packs the host's programs as the file systems of the images that the guides name,
# because no registry is in reach. Each NAME.tar has BusyBox, the real programs and their libraries. dig.tar and
# pebble.tar are for a machine.
set -eu
here=$(dirname "$(realpath "$0")")
cd "$1"
shift
umask 022

begin() {
  root=$PWD/$1
  mkdir -p "$root/bin" "$root/etc"
  mkdir -m 1777 "$root/tmp"
  cp "$(command -v busybox)" "$root/bin"
  chroot "$root" /bin/busybox --install -s /bin
  printf '%s\n' root:x:0:0::/:/bin/sh postgres:x:999:999::/tmp:/bin/sh nobody:x:65534:65534::/:/bin/sh >"$root/etc/passwd"
}

add_libraries_of() {
  ldd "$@" 2>/dev/null | awk '/^\t/ { for (i = 1; i <= NF; i++) if ($i ~ /^\//) print $i }' | sort -u |
    xargs -r cp -L --parents -t "$root"
  # A library can be in a directory that the loader knows only from this file, as a newer compiler's is.
  cp --parents /etc/ld.so.cache "$root"
}

add_program() {
  cp -L "$(command -v "$1")" "$root/bin"
  # Traefik needs the dynamic loader, which ldd lists only for a program that has libraries, such as the shell.
  add_libraries_of "$root/bin/${1##*/}" /bin/sh
}

pack() {
  tar -C "$root" -cf "$root.tar" .
  rm -r "$root"
}

postgres_home() {
  ls -d /usr/lib/postgresql/* | tail -n 1
}

add_postgres() {
  home=$(postgres_home)
  cp -r --parents "$home/bin" "$home/lib/plpgsql.so" "$home/lib/dict_snowball.so" /usr/share/postgresql "$root"
  cp -L --parents /usr/share/zoneinfo/UTC "$root"
  add_libraries_of "$home"/bin/*
  ln -s "$home"/bin/* "$root/bin"
  install -d -o 999 "$root/var/run/postgresql" "$root/var/lib/postgresql/data"
  echo postgres:x:999: >"$root/etc/group"
  # This does what the published image documents for POSTGRES_DB, POSTGRES_PASSWORD and a start as root.
  cat >"$root/bin/entrypoint" <<'END'
#!/bin/sh -e
export PGDATA=/var/lib/postgresql/data
if [ "$1" = postgres ] && [ "$(id -u)" = 0 ]; then
  chown -R postgres $PGDATA
  exec su -p postgres -c 'exec entrypoint "$@"' -- sh "$@"
fi
if [ "$1" = postgres ] && [ ! -f $PGDATA/PG_VERSION ]; then
  echo "${POSTGRES_PASSWORD:?}" >/tmp/password
  initdb --no-sync --auth=trust --pwfile=/tmp/password
  echo "host all all all scram-sha-256" >>$PGDATA/pg_hba.conf
  echo "listen_addresses = '*'" >>$PGDATA/postgresql.conf
  [ -z "$POSTGRES_DB" ] || echo "CREATE DATABASE $POSTGRES_DB" | postgres --single -F postgres
fi
exec "$@"
END
  chmod +x "$root/bin/entrypoint"
}

add_mariadb() {
  add_program /usr/sbin/mariadbd
  add_program mariadb
  mkdir -p "$root/var/lib/mysql" "$root/run/mysqld"
  mariadb-install-db --no-defaults --user=root --datadir="$root/empty" --skip-test-db --skip-name-resolve \
    --innodb-log-file-size=8M --innodb-use-native-aio=0 >/dev/null
}

# .ci/install has unpacked these packages.
brokers=/var/cache/steppe-tests/brokers

add_unpacked_libraries_of() {
  export LD_LIBRARY_PATH="$(echo "$brokers"/usr/lib/*-linux-gnu)"
  add_libraries_of "$@"
  unset LD_LIBRARY_PATH
  [ ! -d "$root$brokers" ] || cp -r "$root$brokers/." "$root"
}

add_redis() {
  cp "$brokers/usr/bin/redis-cli" "$root/bin"
  # One program does both, by its name.
  cp "$brokers/usr/bin/redis-check-rdb" "$root/bin/redis-server"
  add_unpacked_libraries_of "$root"/bin/redis-*
}

add_rabbitmq() {
  mkdir -p "$root/usr/lib" "$root/usr/bin" "$root/var/lib/rabbitmq"
  cp -r "$brokers/usr/lib/erlang" "$root/usr/lib"
  cp -r "$brokers"/usr/lib/rabbitmq/lib/* "$root/usr/lib/rabbitmq"
  ln -s /bin/env "$root/usr/bin"
  add_unpacked_libraries_of "$root"/usr/lib/erlang/erts-*/bin/* "$root"/usr/lib/erlang/lib/*/priv/*/*
}

for name; do
  begin "$name"
  case $name in
  postgres) add_postgres ;;
  mariadb) add_mariadb ;;
  redis) add_redis ;;
  rabbitmq) add_rabbitmq ;;
  pebble)
    add_program pebble
    add_program pebble-challtestsrv
    ;;
  shop)
    add_program "$(postgres_home)/bin/psql"
    install "$here/shop.sh" "$root/bin/shop"
    ;;
  *) add_program "$name" ;;
  esac
  pack
done
