package cli

import (
	"strings"
	"testing"
)

// migrate reports errors in one line and leaves anything but a data directory untouched.
func TestMigrateRefusals(t *testing.T) {
	dir := t.TempDir()
	for _, tt := range []struct {
		args []string
		code int
		want string
	}{
		{[]string{"--data-dir", dir}, exitUsage, "--log-store"},
		{[]string{"--log-store", "bolt"}, exitUsage, "--data-dir"},
		{[]string{"--data-dir", dir, "--log-store", "paper"}, exitUsage, "must be bolt or segments"},
		{[]string{"--data-dir", dir, "--log-store", "segments"}, exitError, "no identity.json"},
		{[]string{"--data-dir", dir + "/none", "--log-store", "segments"}, exitError, "none"},
		{[]string{"--help"}, exitOK, ""},
	} {
		code, out, stderr := inProcess(nil, append([]string{"migrate"}, tt.args...)...)
		if code != tt.code || !strings.Contains(stderr, tt.want) || strings.Count(stderr, "\n") > 1 {
			t.Errorf("%v: exit code %d, %q, %q; want %d and %q", tt.args, code, out, stderr, tt.code, tt.want)
		}
	}
}
