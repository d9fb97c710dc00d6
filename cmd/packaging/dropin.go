package main

import (
	"fmt"
	"os"
	"strings"

	"github.com/CycloneDX/cyclonedx-go"
	v1 "github.com/google/go-containerregistry/pkg/v1"
)

const (
	dropInSuffix = "-drop-in"
	dropInDir    = "image" + dropInSuffix + "/"
	// redisUser is the UID and GID of the server in the official Redis and Valkey images.
	redisUser = 999
)

// applets lists the BusyBox commands that get a name of their own: those that health checks, start-up
// scripts and backup jobs use.
const applets = `[ [[ ash awk base64 basename cat chgrp chmod chown cmp cp cut date dd df diff dirname du echo egrep env expr false
	fgrep find free grep gunzip gzip head hostname id kill less ln ls md5sum mkdir mktemp mv nc netstat nproc nslookup pidof printf ps pwd
	readlink realpath rm rmdir sed seq sh sha1sum sha256sum sleep sort stat sync sysctl tail tar tee test timeout top touch tr true uname
	uniq vi wc wget which whoami xargs zcat`

// dropInConfig mirrors image-drop-in/Dockerfile. Like the official image it has no health check,
// which could not know the port or the password.
func dropInConfig() v1.Config {
	return v1.Config{
		Env: []string{
			"PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin",
			"RAFTKV_CONFIG=/etc/raftkv/raftkv.yaml", "RAFTKV_DROP_IN=yes", "RAFTKV_REDIS_FILES=yes",
		},
		WorkingDir:   "/data",
		Volumes:      map[string]struct{}{"/data": {}},
		ExposedPorts: map[string]struct{}{"6379/tcp": {}},
		Entrypoint:   []string{"docker-entrypoint.sh"},
		Cmd:          []string{"redis-server"},
	}
}

// writeDropIn writes the image that replaces the official Redis and Valkey images, and its SBOM.
func (r *release) writeDropIn(b *binary) error {
	files, err := dropInFiles(b)
	if err != nil {
		return err
	}
	var shells []cyclonedx.Component
	for _, shell := range []string{"bash", "busybox"} {
		// A prebuilt binary is for tests, which must keep working when Debian updates a package.
		p, err := readDebianPackage(shell+"-static", b.arch, r.prebuilt == "")
		if err != nil {
			return err
		}
		program, copyright := p.files["bin/"+p.name], p.files["usr/share/doc/"+p.name+"/copyright"]
		if program == nil {
			program = p.files["bin/"+shell]
		}
		if program == nil || copyright == nil {
			return fmt.Errorf("the package %s lacks its program or its copyright file", p.name)
		}
		files = append(files,
			file{name: "usr/bin/" + shell, mode: 0o755, data: program},
			file{name: "usr/share/doc/" + p.name + "/", mode: 0o755},
			file{name: "usr/share/doc/" + p.name + "/copyright", mode: 0o644, data: copyright},
			file{name: "var/lib/dpkg/status.d/" + p.name, mode: 0o644, data: p.control}, // where image scanners look
		)
		shells = append(shells, p.component())
	}
	v := variant{suffix: dropInSuffix, arch: b.arch, config: dropInConfig()}
	if v.rootfs, err = r.tar(files); err != nil {
		return err
	}
	if err := r.writeImage(v); err != nil {
		return err
	}
	return r.writeBOM(r.imagePath(v, ".cdx.json"), b, shells)
}

const shellsNotice = `
The image also contains Bash and BusyBox from Debian 12, under the GNU GPL; see /usr/share/doc. Both are linked with the GNU C
Library, under the GNU LGPL. /var/lib/dpkg/status.d names the source packages and their versions, which Debian's archive provides.
`

// dropInFiles returns the drop-in image's files, other than those from Debian.
func dropInFiles(b *binary) (all []file, err error) {
	settings, err := os.ReadFile(dropInDir + "raftkv.yaml")
	if err != nil {
		return nil, err
	}
	entrypoint, err := os.ReadFile(dropInDir + "docker-entrypoint.sh")
	if err != nil {
		return nil, err
	}
	for _, dir := range strings.Fields(`etc/ etc/raftkv/ etc/ssl/ etc/ssl/certs/ run/ usr/ usr/bin/ usr/local/ usr/local/bin/
		usr/local/etc/ usr/share/ usr/share/doc/ var/ var/lib/ var/lib/dpkg/ var/lib/dpkg/status.d/ var/log/`) {
		all = append(all, file{name: dir, mode: 0o755})
	}
	const accounts = "root:x:0:0::/:/bin/sh\nredis:x:%d:%[1]d::/data:/bin/sh\nvalkey:x:%[1]d:%[1]d::/data:/bin/sh\nnobody:x:65534:65534::/:/bin/false\n"
	all = append(all,
		file{name: "LICENSES", mode: 0o644, data: fmt.Appendf(nil, "%s%s", b.licenses, shellsNotice)},
		file{name: "bin", mode: 0o777, link: "usr/bin"},
		file{name: "data/", mode: 0o1777, owner: redisUser}, // a new volume inherits this, and works for any --user
		file{name: "etc/group", mode: 0o644, data: fmt.Appendf(nil, "root:x:0:\nredis:x:%d:\nvalkey:x:%[1]d:\nnogroup:x:65534:\n", redisUser)},
		file{name: "etc/passwd", mode: 0o644, data: fmt.Appendf(nil, accounts, redisUser)},
		file{name: "etc/raftkv/raftkv.yaml", mode: 0o644, data: settings},
		file{name: "etc/ssl/certs/ca-certificates.crt", mode: 0o644, data: caBundle()},
		file{name: "tmp/", mode: 0o1777},
		file{name: "usr/bin/raftkv", mode: 0o755, data: b.data},
		file{name: "usr/local/bin/docker-entrypoint.sh", mode: 0o755, data: entrypoint},
		file{name: "var/run", mode: 0o777, link: "../run"},
	)
	for _, name := range []string{"raftkv-init", "redis-cli", "redis-server", "valkey-cli", "valkey-server"} {
		all = append(all, file{name: "usr/local/bin/" + name, mode: 0o777, link: "../../bin/raftkv"})
	}
	for _, name := range strings.Fields(applets) {
		all = append(all, file{name: "usr/bin/" + name, mode: 0o777, link: "busybox"})
	}
	return append(all, otherImagesFiles()...), nil
}
