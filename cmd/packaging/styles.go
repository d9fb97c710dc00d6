package main

import (
	"fmt"
	"path"
	"slices"
	"strings"
)

// bitnamiUser is the UID of the server in Bitnami's images.
const bitnamiUser = 1001

// sharedEntrypoint is /entrypoint.sh, which runs a command in Bitnami's images and is the command of Redis Stack's.
const sharedEntrypoint = `case ${1:--} in
-*) DROP_IN_STYLE=redis-stack exec redis-server ;;
esac
exec "$@"`

// otherImagesFiles returns the entry points and directories of the images of Bitnami, Redis Stack and Harbor.
// The binary does the rest; see cmd/internal/imagestyle.
func otherImagesFiles() []file {
	script := func(name, text string) file {
		return file{name: name, mode: 0o755, data: []byte("#!/bin/sh\n" + text + "\n")}
	}
	start := func(name, style, server string) file {
		return script(name, fmt.Sprintf(`DROP_IN_STYLE=%s exec %s "$@"`, style, server))
	}
	link := func(name string) file {
		return file{name: name, mode: 0o777, link: strings.Repeat("../", strings.Count(name, "/")) + "usr/bin/raftkv"}
	}
	// A new volume inherits the mode, and then works for any --user.
	writable := func(name string, owner int) file { return file{name: name, mode: 0o1777, owner: owner} }
	all := []file{
		script("entrypoint.sh", sharedEntrypoint),
		start("run.sh", "bitnami", "redis-server"),
		start("opt/redis-stack/bin/redis-stack-server", "redis-stack-server", "redis-server"),
		start("usr/bin/redis-stack-server", "redis-stack-server", "redis-server"),
		link("opt/redis-stack/bin/redis-server"), link("opt/redis-stack/bin/redis-cli"),
		writable("var/lib/redis-stack/", redisUser),
		script("usr/bin/docker-healthcheck", `[ "$(redis-cli ping)" = PONG ]`), // Harbor's
		writable("var/lib/redis/", redisUser),
	}
	for _, product := range []string{"redis", "valkey"} {
		base, scripts := "opt/bitnami/"+product, "opt/bitnami/scripts/"+product
		all = append(all,
			script(scripts+"/entrypoint.sh", `exec "$@"`), start(scripts+"/run.sh", "bitnami", product+"-server"),
			link(base+"/bin/"+product+"-server"), link(base+"/bin/"+product+"-cli"),
			writable(base+"/etc/", bitnamiUser), writable(base+"/logs/", bitnamiUser), writable(base+"/tmp/", bitnamiUser),
			writable("bitnami/"+product+"/data/", bitnamiUser),
		)
	}
	return withParents(all, "bitnami/", "opt/")
}

// withParents returns files in lexical order, with the directories that lead to those below the given top-level
// directories.
func withParents(files []file, tops ...string) []file {
	for _, f := range slices.Clone(files) {
		if !slices.ContainsFunc(tops, func(top string) bool { return strings.HasPrefix(f.name, top) }) {
			continue
		}
		for dir := path.Dir(path.Clean(f.name)); dir != "."; dir = path.Dir(dir) {
			files = append(files, file{name: dir + "/", mode: 0o755})
		}
	}
	slices.SortStableFunc(files, func(a, b file) int { return strings.Compare(a.name, b.name) })
	return slices.CompactFunc(files, func(a, b file) bool { return a.name == b.name })
}
