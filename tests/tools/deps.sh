#!/bin/sh
# Installs a tier's dependencies, skipping any that are present. Go, Node.js, Python, Java and Maven
# must already be on the PATH. It is written for Debian 12, whose Redis 7.0.15 the tests compare with.
# Debian packages are installed with apt-get, through sudo unless this runs as root. Everything else
# goes into .build.
#
# usage: deps.sh lint|java|integration|nightly|bench|release
set -eu
cd "$(dirname "$0")/../.."

fail() {
	echo "make deps: $*" >&2
	exit 1
}

as_root() {
	if [ "$(id -u)" = 0 ]; then "$@"; else sudo "$@"; fi
}

# require COMMAND VERSION fails unless the first version that COMMAND --version prints is at least VERSION.
require() {
	found=$("$1" --version 2>/dev/null | grep -Eo '[0-9]+(\.[0-9]+)*' | head -n 1)
	printf '%s\n' "$2" "$found" | sort -CV || fail "this needs $1 $2 or newer on the PATH, but found ${found:-none}"
}

# debian PACKAGE...
debian() {
	command -v apt-get >/dev/null || fail "this needs Debian 12; make test needs only Go"
	missing=
	for name; do
		[ "$(dpkg-query -W -f '${db:Status-Status}' "$name" 2>/dev/null)" = installed ] || missing="$missing $name"
	done
	[ -n "$missing" ] || return 0
	echo "apt-get install$missing"
	as_root apt-get -qq update
	# shellcheck disable=SC2086 # a list of names
	as_root env DEBIAN_FRONTEND=noninteractive apt-get -qq install -y --no-install-recommends $missing >/dev/null
}

# conda DIRECTORY PACKAGE...
conda() {
	dir=.build/$1
	shift
	[ "$(cat "$dir/.installed" 2>/dev/null)" != "$*" ] || return 0
	command -v micromamba >/dev/null || fail "install micromamba, which fetches $* from conda-forge"
	echo "micromamba create $dir: $*"
	rm -rf "$dir"
	micromamba create -y -q -p "$PWD/$dir" -c conda-forge "$@" >/dev/null
	echo "$*" >"$dir/.installed"
}

# node_packages TESTDATA DIRECTORY. npm ci starts by removing node_modules, so a copy of the lock file
# there marks a completed install.
node_packages() {
	dir=.build/$2
	! cmp -s "$1/package-lock.json" "$dir/node_modules/installed.json" || return 0
	require node 26
	echo "npm ci in $dir"
	mkdir -p "$dir"
	cp "$1"/package*.json "$dir"
	(cd "$dir" && npm ci --no-audit --no-fund --prefer-offline --silent && cp package-lock.json node_modules/installed.json)
}

# python_packages TESTDATA DIRECTORY installs modules, and puts their programs in DIRECTORY/bin.
python_packages() {
	dir=.build/$2
	! cmp -s "$1/requirements.txt" "$dir/installed.txt" || return 0
	require python3 3.14
	echo "pip install in $dir"
	rm -rf "$dir"
	python3 -m pip install --quiet --disable-pip-version-check --root-user-action ignore --no-deps --target "$dir" -r "$1/requirements.txt"
	cp "$1/requirements.txt" "$dir/installed.txt"
}

# venv DIRECTORY PACKAGE... makes a virtual environment, for a library that needs its own redis-py.
venv() {
	dir=.build/$1
	shift
	[ "$(cat "$dir/.installed" 2>/dev/null)" != "$*" ] || return 0
	require python3 3.14
	echo "pip install in $dir: $*"
	python3 -m venv --clear "$dir"
	"$dir/bin/pip" install --quiet --disable-pip-version-check "$@"
	echo "$*" >"$dir/.installed"
}

# redis-tools has the server under the name redis-check-rdb, and starts no service. Valkey 8.0
# stands in for Redis 7.2, which Debian lacks.
redis() {
	debian redis-tools
	[ ! -x .build/valkey/usr/bin/valkey-check-rdb ] || return 0
	echo "unpacking valkey-tools into .build/valkey"
	sh tests/tools/valkey.sh .build/valkey
}

# servers PACKAGE=VERSION...
servers() {
	for server; do
		conda "servers/${server%=*}-${server#*=}" "$server"
	done
}

# unpack DIRECTORY PACKAGE FILE unpacks a Debian package that would start a service if it were
# installed, unless its FILE is already there.
unpack() {
	[ ! -e ".build/$1/$3" ] || return 0
	echo "unpacking $2 into .build/$1"
	rm -rf ".build/$1"
	mkdir -p ".build/$1"
	(
		cd ".build/$1"
		download() { apt-get -qq -o APT::Sandbox::User=root download "$1"; }
		download "$2" || { as_root apt-get -qq update && download "$2"; }
		dpkg -x "$2"_*.deb .
		rm "$2"_*.deb
	)
}

# The Java client libraries and the programs that use them.
java_programs() {
	require javac 25
	require mvn 3.10
	sh tests/tools/java.sh
}

linters() {
	java_programs
	node_packages tests/tools lint/node
	python_packages tests/tools lint/python
	conda actionlint actionlint
}

integration() {
	linters
	unpack debian-redis redis-server etc/redis/redis.conf
	unpack prometheus prometheus usr/bin/promtool
	redis
	debian age curl e2fsprogs gcc iproute2 libc6-dev openssl strace util-linux valgrind
	# The versions that data is imported from and exported to.
	servers redis-server=6.2.6 redis-server=7.2.11 redis-server=7.4.7 redis-server=8.8.0 valkey-server=9.1.0
	# Frameworks, for tests/programs.
	debian php-cli php-illuminate-bus php-illuminate-cache php-illuminate-config php-illuminate-events \
		php-illuminate-queue php-illuminate-redis php-redis php-symfony-cache php-symfony-lock \
		python3-celery python3-channels-redis python3-django-cacheops python3-django-redis python3-limits python3-rq \
		ruby-sidekiq
	# Without a Python in the prefix, the module lands at its top, for Debian's Python to import.
	conda redis-py --no-deps redis-py=7.4.0
	# RedisVL does not support Python 3.15 yet, which is why .python-version says 3.14.
	venv redisvl redisvl==0.30.0
	node_packages tests/programs/testdata node
	# Client libraries, for tests/harness/clients.
	debian libredis-perl lua-redis lua5.1 php-predis python3-redis ruby ruby-redis
	node_packages tests/harness/clients/testdata clients/node
	python_packages tests/harness/clients/testdata clients/python
	# The browser and its driver, for tests/console.
	debian chromium-headless-shell
	node_packages tests/console/testdata console
	# The shells of the drop-in image, for tests/packaging.
	sh cmd/packaging/image-drop-in/fetch.sh "$(dpkg --print-architecture)"
}

# tests/packaging starts systemd in namespaces, renders files with Helm and Compose, pushes to a registry, and
# runs Kubernetes's control plane.
packaging() {
	debian adduser curl iproute2 systemd
	unpack prometheus prometheus usr/bin/promtool
	unpack registry docker-registry usr/bin/docker-registry
	conda packaging/tools kubernetes-helm=4.2.0 docker-compose=5.5.1
	conda packaging/kubernetes kubernetes-server=1.34 kubernetes-client=1.34 etcd
}

case ${1-} in
lint) linters ;;
java) java_programs ;;
integration) integration ;;
nightly)
	integration
	packaging
	debian g++ libhnswlib-dev linux-perf
	servers kvrocks=2.14.0
	# The Celery that tests/programs runs on several groups.
	venv celery 'celery[redis]==5.7.0'
	# A real S3 server, for tests/harness/s3.
	conda seaweedfs seaweedfs=4.18
	;;
bench)
	redis
	servers redis-server=8.8.0 valkey-server=9.1.0 kvrocks=2.14.0
	debian g++ libhnswlib-dev libyaml-0-2 linux-perf valgrind
	unpack etcd etcd-server usr/bin/etcd
	unpack twemproxy nutcracker usr/sbin/nutcracker
	;;
release)
	redis
	packaging
	servers redis-server=6.2.6 redis-server=7.2.11 redis-server=7.4.7 redis-server=8.8.0 valkey-server=9.1.0
	debian buildah jq lintian openssl
	;;
*) fail "FOR must be lint, java, integration, nightly, bench or release, not '${1-}'" ;;
esac
