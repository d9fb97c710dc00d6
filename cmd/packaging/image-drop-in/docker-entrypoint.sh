#!/bin/sh
# As in the official Redis image, flags or a configuration file start the server, and anything else
# is a command. The server gives up root by itself.
case ${1-} in
-* | *.conf) set -- redis-server "$@" ;;
esac
exec "$@"
