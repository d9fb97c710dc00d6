#!/bin/sh
# Runs a tool of the Go toolchain for go test -toolexec. Linking the test binaries is a quarter of the quick tier's CPU
# time. The links already run in parallel, and each is a fifth cheaper on one thread and without garbage collection.
case $1 in
*/link) export GOMAXPROCS=1 GOGC=off GOMEMLIMIT=1GiB ;;
esac
exec "$@"
