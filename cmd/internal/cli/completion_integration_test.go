//go:build integration

package cli

import (
	"os"
	"os/exec"
	"strings"
	"testing"
)

func TestBashCompletion(t *testing.T) {
	t.Chdir(t.TempDir())
	code, script, stderr := inProcess(nil, "completion", "bash")
	if err := os.WriteFile("node.yaml", nil, 0o600); err != nil || code != exitOK {
		t.Fatal(err, stderr)
	}
	const complete = `COMP_WORDS=(raftkv "$@"); COMP_CWORD=$#; _raftkv; echo "${COMPREPLY[*]}"`
	for line, want := range map[string]string{
		"st":                       "status",
		"status --w":               "--watch",
		"status --config no":       "node.yaml",
		"status --node ":           "",
		"group m":                  "move",
		"members re":               "remove replace",
		"members --wait 1m tr":     "transfer",
		"members remove re":        "",
		"completion ":              "bash zsh fish",
		"restore no":               "node.yaml",
		"help oper":                "operating",
		"--requirep":               "--requirepass --requirepass-file",
		"--node-id a --network ":   "lan wan",
		"--follower-mode = f":      "forward",
		"--follower-mode =":        "redirect forward",
		"config --maxmemory-polic": "--maxmemory-policy",
	} {
		out, err := exec.Command("bash", append([]string{"-c", script + complete, "bash"}, strings.Split(line, " ")...)...).CombinedOutput()
		if got := strings.TrimSpace(string(out)); err != nil || got != want {
			t.Errorf("raftkv %s<Tab> offers %q (%v), want %q", line, got, err, want)
		}
	}
}
