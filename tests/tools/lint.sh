#!/bin/sh
# Checks the format of all Go files, vets every module with every build tag, checks that each
# go.mod is tidy, lints the JavaScript, Python and Java, and type-checks the console.
set -eu
cd "$(dirname "$0")/../.."
go=${GO:-go}
export GOGC=400 # the compiler and the linters spend much of their time collecting garbage

echo gofmt
unformatted=$(find cluster cmd fsm resp server tests -name '*.go' -exec "$("$go" env GOROOT)/bin/gofmt" -l {} +)
[ -z "$unformatted" ] || { printf 'run gofmt -w on:\n%s\n' "$unformatted" && exit 1; }

staticcheck=$("$go" tool -C tests/tools -n staticcheck)
for module in . tests/harness cmd/packaging; do
	echo "go vet and staticcheck in $module"
	"$go" vet -C "$module" -tags integration,nightly,timing ./...
	(cd "$module" && "$staticcheck" -tags integration,nightly,timing ./...)
done
"$go" vet -tags faults,slowdisk,nextversion ./cluster/faults ./cmd/internal/config ./fsm/feature

echo go mod tidy
for module in . tests/harness tests/tools cmd/packaging; do
	"$go" mod tidy -C "$module" -diff
done

echo biome and ruff
node_bin=.build/lint/node/node_modules/.bin
ruff=.build/lint/python/bin/ruff
[ -x "$node_bin/biome" ] && [ -x "$ruff" ] || { echo "run make deps FOR=lint" && exit 1; }
git ls-files -z '*.js' | xargs -0 "$node_bin/biome" lint --config-path tests/tools/biome.json --error-on-warnings
# Most Python programs import Debian's libraries, so they must also run on its Python 3.11.
git ls-files -z '*.py' | xargs -0 "$ruff" check --quiet --no-cache --isolated --target-version py311 --select E9,F,B

echo javac and google-java-format
sh tests/tools/java.sh
format="java -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -jar .build/java/format.jar"
# shellcheck disable=SC2086 # a command with its options
unformatted=$(git ls-files -z '*.java' | xargs -0 $format --dry-run)
[ -z "$unformatted" ] || { printf 'run java -jar .build/java/format.jar --replace on:\n%s\n' "$unformatted" && exit 1; }

echo actionlint
.build/actionlint/bin/actionlint

echo tsc
for config in tsconfig.json tsconfig.shared.json; do
	"$node_bin/tsc" --project "tests/tools/$config"
done
