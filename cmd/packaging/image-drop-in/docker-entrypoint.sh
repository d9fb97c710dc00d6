#!/bin/sh
# As in the official Redis image, flags or a configuration file start the server, and anything else
# is a command. The server gives up root by itself.
case ${1-} in
-* | *.conf) set -- redis-server "$@" ;;
esac
set -f
# shellcheck disable=SC2086 # split into words, as in the official Valkey image
set -- "$@" ${VALKEY_EXTRA_FLAGS-}
case ${1##*/} in
redis-server | valkey-server | raftkv | redis-cli | valkey-cli) exec "$@" ;;
esac
# Any other command may start a server, which must get the stop signal and the time to save.
exec raftkv-init /bin/sh -c 'exec "$@"' "$0" "$@"
