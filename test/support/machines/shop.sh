#!/bin/sh -e
# The application of the Compose guide: `shop web`, `shop worker` or `shop migrate`. The image sets VERSION, and FAULT
# names the command that fails in a bad release.
if [ "$1" = "$FAULT" ]; then
  echo "version $VERSION has a fault in $1" >&2
  exit 1
fi

sql() { psql --no-psqlrc --quiet --tuples-only --no-align --set=ON_ERROR_STOP=1 "$DATABASE_URL" --command "$1"; }

case $1 in
migrate)
  sql "CREATE TABLE IF NOT EXISTS migrations (number serial, version int);
       CREATE TABLE IF NOT EXISTS workers (version int);
       INSERT INTO migrations (version) VALUES ($VERSION)"
  exit
  ;;
migrations)
  versions=$(sql "SELECT string_agg(version::text, ' ' ORDER BY number) FROM migrations") || printf 'Status: 500\r\n'
  printf 'Content-Type: text/plain\r\n\r\n%s\n' "$versions"
  exit
  ;;
web)
  # Like a real application, it fails on a schema that is older than its code.
  [ "$(sql "SELECT count(*) FROM migrations WHERE version = $VERSION")" -gt 0 ]
  mkdir -p /tmp/site/cgi-bin
  echo "shop $VERSION" >/tmp/site/index.html
  printf '#!/bin/sh\nexec shop migrations\n' >/tmp/site/cgi-bin/migrations
  chmod +x /tmp/site/cgi-bin/migrations
  httpd -f -p 8000 -h /tmp/site &
  ;;
worker)
  sql "INSERT INTO workers VALUES ($VERSION)"
  sleep inf &
  ;;
esac
trap exit TERM
wait
