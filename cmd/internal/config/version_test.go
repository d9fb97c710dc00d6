package config

import (
	"os"
	"reflect"
	"runtime/debug"
	"strings"
	"testing"
)

func TestRecordedRelease(t *testing.T) {
	const hash = "14b71a7d0c1e6d3a2b5f4e8c9a7b6d5e4f3c2b1a"
	for _, tt := range []struct {
		name, module string
		settings     map[string]string
		version      string
		commit       string
	}{
		{"a checkout", "v0.0.0-20261223000000-14b71a7d0c1e", map[string]string{"vcs.revision": hash, "vcs.modified": "false"}, "v0.0.0-20261223000000-14b71a7d0c1e", hash},
		{"a changed checkout", "(devel)", map[string]string{"vcs.modified": "true", "vcs.revision": hash}, "(devel)", hash + " (modified)"},
		{"go install of a commit", "v0.0.0-20261223000000-14b71a7d0c1e", nil, "v0.0.0-20261223000000-14b71a7d0c1e", "14b71a7d0c1e"},
		{"go install of a commit after a tag", "v1.2.4-0.20261223000000-14b71a7d0c1e", nil, "v1.2.4-0.20261223000000-14b71a7d0c1e", "14b71a7d0c1e"},
		{"go install of a tag", "v1.2.3", nil, "v1.2.3", "v1.2.3"},
		{"an unpacked archive", "(devel)", nil, "(devel)", ""},
		{"nothing recorded", "", nil, "", ""},
	} {
		info := &debug.BuildInfo{Main: debug.Module{Version: tt.module}}
		for key, value := range tt.settings {
			info.Settings = append(info.Settings, debug.BuildSetting{Key: key, Value: value})
		}
		if ver, rev := recordedRelease(info); ver != tt.version || rev != tt.commit {
			t.Errorf("%s: %q, %q; want %q, %q", tt.name, ver, rev, tt.version, tt.commit)
		}
	}
}

// The linker silently ignores -X for a variable that does not exist, so check the names used by the
// build scripts. The Dockerfile only copies a prebuilt binary.
func TestLinkerFlagsNameOurVariables(t *testing.T) {
	pkg := reflect.TypeFor[Config]().PkgPath()
	_, _ = &version, &commit // renaming either breaks this test
	for file, wants := range map[string][]string{
		"../../../Makefile":         {"-X " + pkg + ".commit="},
		"../../packaging/binary.go": {`const config = "` + pkg + `"`, "-X %s.version=", "-X %[1]s.commit="},
	} {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, want := range wants {
			if !strings.Contains(string(text), want) {
				t.Errorf("%s does not contain %q", file, want)
			}
		}
	}
}
