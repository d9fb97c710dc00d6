package slowlog

import (
	"slices"
	"strings"
	"testing"
)

func TestHidesAndShortens(t *testing.T) {
	fields := func(line string) (args [][]byte) {
		for _, w := range strings.Fields(line) {
			args = append(args, []byte(w))
		}
		return args
	}
	for in, want := range map[string]string{
		"GET k":                       "GET k",
		"auth u p":                    "auth (redacted) (redacted)",
		"HELLO 3 AUTH u p SETNAME n":  "HELLO 3 AUTH (redacted) (redacted) SETNAME n",
		"CONFIG SET timeout 1":        "CONFIG SET timeout 1",
		"config set requirepass word": "config set requirepass (redacted)",
		// Malformed commands may still contain secrets.
		"HELLO 3 AUTH a p AUTH b q":              "HELLO 3 AUTH (redacted) (redacted) AUTH (redacted) (redacted)",
		"HELLO 3 AUTH auth auth SETNAME n":       "HELLO 3 AUTH (redacted) (redacted) SETNAME n",
		"HELLO AUTH u":                           "HELLO AUTH (redacted)",
		"CONFIG SET requirepass a requirepass b": "CONFIG SET requirepass (redacted) requirepass (redacted)",
		"CONFIG SET timeout requirepass a":       "CONFIG SET timeout requirepass (redacted)",
	} {
		if got := strings.Join(truncate(HideSecrets(fields(in))), " "); got != want {
			t.Errorf("%s: got %s", in, got)
		}
	}
	long := append(fields(strings.Repeat("a ", 40)), []byte(strings.Repeat("x", 200)))
	if got := truncate(long); len(got) != 32 || got[31] != "... (10 more arguments)" {
		t.Errorf("got %q", got)
	}
	if got, want := truncate(long[40:]), []string{strings.Repeat("x", 128) + "... (72 more bytes)"}; !slices.Equal(got, want) {
		t.Errorf("got %q", got)
	}
}
