package cli

import (
	"strings"
	"testing"
	"testing/fstest"

	"github.com/raftkv/raftkv/cmd/docs"
)

func TestHelp(t *testing.T) {
	for _, tt := range []struct {
		args, want string // want is a substring of the output
		code       int
	}{
		{"help", "--node-id=ID", exitOK},
		{"help", "\n  guarantees      What RaftKV guarantees", exitOK},
		{"help --help", "\n  http ", exitOK},
		{"help http", "# HTTP API\n", exitOK},
		{"help Operating", "# Operating\n", exitOK},
		{"help recover", "Usage: raftkv recover", exitOK},
		{"commands", "# Commands\n", exitOK},
		{"help backup", "raftkv backup --help", exitOK},
		{"help faces", "Sentinel", exitOK},
		{"help moving", "raftkv import", exitOK},
		{"help upgrade", "# Upgrade\n", exitOK},
		{"help sizing", "\nFrom: raftkv help ", exitOK},
		{"help guaranties", "did you mean raftkv help guarantees?", exitUsage},
	} {
		code, stdout, stderr := inProcess(nil, strings.Fields(tt.args)...)
		if code != tt.code || !strings.Contains(stdout+stderr, tt.want) {
			t.Errorf("raftkv %s: exit %d, want %d and %q in:\n%s%s", tt.args, code, tt.code, tt.want, stdout, stderr)
		}
	}
	for _, topic := range docs.Manual.Topics() {
		if code, stdout, _ := inProcess(nil, "help", topic); code != exitOK || strings.Contains(stdout, "\n<!--") {
			t.Errorf("raftkv help %s: exit %d, or the output has HTML comments", topic, code)
		}
	}
}

func TestHelpLookup(t *testing.T) {
	page := func(text string) *fstest.MapFile { return &fstest.MapFile{Data: []byte(text)} }
	book := docs.Book{FS: fstest.MapFS{
		"import.md":    page("# Import\n\nMoving in.\n"),
		"modes.md":     page("# Modes\n\nThree of them.\n"),
		"operating.md": page("# Operating\n\nDaily work.\n\n## Restart\n\nOne at a time.\n\n## Check\n\nSee the slow log.\n"),
	}}
	const importPage = "# Import\n\nMoving in.\n\nFor the flags, run raftkv import --help.\n"
	for _, tt := range []struct{ query, want string }{
		{"modes", "# Modes\n\nThree of them.\n"},
		{"Faces", "# Modes\n\nThree of them.\n"},
		{"import", importPage},
		{"moving", importPage},
		{"restart", "## Restart\n\nOne at a time.\n\nFrom: raftkv help operating\n"},
		{"slow log", "## Check\n\nSee the slow log.\n\nFrom: raftkv help operating\n"},
		{"check", "Usage: raftkv check"}, // a subcommand takes precedence over a heading
		{"operatnig", `no help for "operatnig": did you mean raftkv help operating?`},
		{"qqqq", `no help for "qqqq": the topics are import, modes, operating, run-local, backup, `},
	} {
		var out strings.Builder
		if err := showTopic(book, tt.query, environment{stdout: &out}); err != nil {
			out.WriteString(err.Error())
		}
		if !strings.HasPrefix(out.String(), tt.want) {
			t.Errorf("help %s = %q, want prefix %q", tt.query, &out, tt.want)
		}
	}
}
