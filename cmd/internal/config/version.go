package config

import (
	"cmp"
	"fmt"
	"regexp"
	"runtime"
	"runtime/debug"
	"strings"
)

// The Makefile and cmd/packaging set version and commit with the linker's -X flag. If they are
// empty, Release takes them from the build info.
var (
	version = ""
	commit  = ""
)

// Release returns the binary's version and the commit it was built from.
func Release() (ver, rev string) {
	ver, rev = version, commit
	if info, ok := debug.ReadBuildInfo(); ok {
		recorded, built := recordedRelease(info)
		ver, rev = cmp.Or(ver, recorded), cmp.Or(rev, built)
	}
	return cmp.Or(ver, "(devel)"), cmp.Or(rev, "unknown")
}

// pseudoVersion matches a Go module pseudo-version and captures the commit hash.
var pseudoVersion = regexp.MustCompile(`[-.]\d{14}-([0-9a-f]{12})$`)

// recordedRelease returns the version and commit in info. Either is empty if unknown.
func recordedRelease(info *debug.BuildInfo) (ver, rev string) {
	ver = info.Main.Version
	modified := ""
	for _, s := range info.Settings {
		switch {
		case s.Key == "vcs.revision":
			rev = s.Value
		case s.Key == "vcs.modified" && s.Value == "true":
			modified = " (modified)"
		}
	}
	if rev != "" {
		return ver, rev + modified
	}
	// A binary from go install …@latest has no VCS information, but its module version identifies
	// the commit by hash or tag.
	if m := pseudoVersion.FindStringSubmatch(ver); m != nil {
		return ver, m[1]
	}
	if strings.HasPrefix(ver, "v") {
		return ver, ver
	}
	return ver, ""
}

// versionText returns the output of --version.
func versionText() string {
	ver, rev := Release()
	return fmt.Sprintf("raftkv %s\ncommit %s\n%s %s/%s\n", ver, rev, runtime.Version(), runtime.GOOS, runtime.GOARCH)
}
