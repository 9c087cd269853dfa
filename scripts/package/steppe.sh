#!/bin/sh
# Starts the program with the Node that came with it.
here=$(dirname "$(readlink -f "$0")")
steppe_program=$here/../lib/node_modules/steppe/dist
steppe_heap=
if [ "$1" = agent ]; then
  . "$steppe_program/heap-size.sh"
  steppe_size_heap ""
fi
exec "$here/node" $steppe_heap "$steppe_program/steppe.js" "$@"
