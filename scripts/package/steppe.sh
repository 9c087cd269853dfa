#!/bin/sh
# Starts the program with the Node that came with it.
here=$(dirname "$(readlink -f "$0")")
steppe_program=$here/../lib/node_modules/steppe/dist
steppe_flags=
if [ "$1" = agent ]; then
  . "$steppe_program/node-flags.sh"
  steppe_choose_flags ""
fi
exec "$here/node" --use-system-ca $steppe_flags "$steppe_program/steppe.js" "$@"
