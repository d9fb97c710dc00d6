#!/bin/sh
# Prints the directory for the temporary files of tests; see tests/support/tmpdir. That is /dev/shm if it has 4 GiB
# free and may hold programs, unless the user has set TMPDIR.
free=$(df -Pk /dev/shm 2>/dev/null | awk 'NR == 2 { print $4 }')
if [ -z "${TMPDIR-}" ] && [ "${free:-0}" -ge 4194304 ] && ! grep -q ' /dev/shm .*noexec' /proc/mounts; then
	echo /dev/shm
else
	echo "${TMPDIR:-/tmp}"
fi
