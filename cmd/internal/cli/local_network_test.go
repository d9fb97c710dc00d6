package cli

import (
	"strings"
	"testing"

	"github.com/raftkv/raftkv/cmd/internal/config"
)

func TestRunLocalPassesOnTheNetwork(t *testing.T) {
	for line, want := range map[string]bool{"": false, "--network wan": true} {
		cfg, _, err := config.ParseLocal(strings.Fields(line), nil)
		if err != nil {
			t.Fatal(err)
		}
		args := strings.Join((&localNode{Config: cfg.Node(2)}).arguments(), " ")
		if got := strings.Contains(args, "--network wan"); got != want {
			t.Errorf("%q: got the arguments %s, want --network wan: %v", line, args, want)
		}
	}
}
