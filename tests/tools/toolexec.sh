#!/bin/sh
# Runs a tool of the Go toolchain, for the option -toolexec. The compiler and the linker are each a sixth cheaper if they
# collect no garbage. Links already run side by side, so each gets one thread.
case $1 in
*/compile | */vet) export GOGC=off GOMEMLIMIT=1GiB ;;
*/link) export GOGC=off GOMEMLIMIT=1GiB GOMAXPROCS=1 ;;
esac
exec "$@"
