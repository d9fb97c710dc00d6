#!/bin/sh
# Builds the tests' Maven module into .build/java, unless it is up to date. Compiler warnings are errors.
set -eu
cd "$(dirname "$0")/../.."
module=tests/programs/testdata/java
out=.build/java
export MAVEN_OPTS="-Xmx512m -XX:TieredStopAtLevel=1 -XX:+UseSerialGC ${MAVEN_OPTS-}"

# maven prints its log only if it fails. The option --quiet would hide the compiler's warnings.
maven() {
	log=$(mvn --batch-mode --no-transfer-progress --file $module "$@" 2>&1) || { printf '%s\n' "$log" && exit 1; }
}

if ! cmp -s $module/pom.xml $out/installed.xml; then
	echo "mvn: installing the Java libraries in $out"
	rm -rf $out
	maven dependency:copy-dependencies dependency:copy@formatter
	cp $module/pom.xml $out/installed.xml
fi

# tests/internal/java compares this copy with the sources too.
if ! diff -r $module/src $out/compiled >/dev/null 2>&1; then
	echo "mvn: compiling $module"
	rm -rf $out/classes $out/compiled
	maven compiler:compile
	cp -R $module/src $out/compiled
fi
