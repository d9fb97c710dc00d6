package config

import (
	"cmp"
	"fmt"
	"regexp"
	"runtime"
	"runtime/debug"
	"strings"
)

// version and commit may be set when linking (-ldflags "-X …/config.version=v1.2.3").
// Otherwise they come from the build information in the binary.
var (
	version = ""
	commit  = ""
)

// Release returns the program's version and the commit that it was built from.
func Release() (ver, rev string) {
	ver, rev = version, commit
	if info, ok := debug.ReadBuildInfo(); ok {
		recorded, built := recordedRelease(info)
		ver, rev = cmp.Or(ver, recorded), cmp.Or(rev, built)
	}
	return cmp.Or(ver, "(devel)"), cmp.Or(rev, "unknown")
}

// pseudoVersion is how the go tool names a commit without a tag; the group is the commit.
var pseudoVersion = regexp.MustCompile(`[-.]\d{14}-([0-9a-f]{12})$`)

// recordedRelease is the release that the go tool recorded, "" for what it does not know.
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
	// go install …@latest builds from a module's archive, which has no history: there the
	// version names the commit, by its hash or by its tag.
	if m := pseudoVersion.FindStringSubmatch(ver); m != nil {
		return ver, m[1]
	}
	if strings.HasPrefix(ver, "v") {
		return ver, ver
	}
	return ver, ""
}

// VersionText is the answer to --version.
func VersionText() string {
	ver, rev := Release()
	return fmt.Sprintf("raftkv %s\ncommit %s\n%s %s/%s\n", ver, rev, runtime.Version(), runtime.GOOS, runtime.GOARCH)
}
