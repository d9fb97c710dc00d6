package cli

import (
	"strings"
	"testing"

	"github.com/raftkv/raftkv/cmd/docs"
)

func TestHelp(t *testing.T) {
	for _, tt := range []struct {
		args, want string // want is a substring of the output
		code       int
	}{
		{"help", "--node-id=ID", exitOK},
		{"help", "\n  guarantees      What RaftKV promises", exitOK},
		{"help --help", "\n  http ", exitOK},
		{"help http", "# HTTP\n", exitOK},
		{"help Operating", "# Operating\n", exitOK},
		{"help recover", "Usage: raftkv recover", exitOK},
		{"commands", "# Commands\n", exitOK},
		{"help guarantee", "did you mean raftkv help guarantees?", exitUsage},
		{"help qqqqqqqqqqqq", "there are install, moving, clients, faces, failover", exitUsage},
	} {
		code, stdout, stderr := inProcess(nil, strings.Fields(tt.args)...)
		if code != tt.code || !strings.Contains(stdout+stderr, tt.want) {
			t.Errorf("raftkv %s: exit %d, want %d and %q in:\n%s%s", tt.args, code, tt.code, tt.want, stdout, stderr)
		}
	}
	for _, topic := range docs.Topics {
		if code, stdout, _ := inProcess(nil, "help", topic); code != exitOK || strings.Contains(stdout, "\n<!--") {
			t.Errorf("raftkv help %s: exit %d, and comments in it", topic, code)
		}
	}
}
