//go:build integration

package security

import (
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// TestRecoverWithLiveMember checks that recover never bootstraps a second cluster while another
// member is alive, with or without valid certificates.
func TestRecoverWithLiveMember(t *testing.T) {
	t.Parallel()
	a, foreign := certs(t), certs(t)
	a.sign(t, "late", expired(""))
	c := a.cluster(t)
	c.Leader().MustDo("SET", "k", "v")
	for _, n := range c.Nodes {
		c.WaitCaughtUp(n)
	}
	stopped, lives := c.Nodes[0], c.Nodes[1]
	stopped.Kill()
	c.Nodes[2].Kill()
	recover := func(env []string, flags ...string) (string, error) {
		cmd := exec.Command(proc.Build(t), append([]string{"recover", "--yes", "--data-dir", stopped.Dir}, flags...)...)
		cmd.Env = append(proc.Environ(), env...)
		out, err := cmd.CombinedOutput()
		return string(out), err
	}
	for _, try := range []struct {
		name, want string
		env, flags []string
	}{
		{"nothing", "requires TLS: specify this node's certificate", nil, nil},
		{"its certificate", "a quorum is still available", nil, a.flags("node1")},
		{"its environment", "a quorum is still available", []string{"RAFTKV_TLS_CERT_FILE=" + a.file("node1.crt"), "RAFTKV_TLS_KEY_FILE=" + a.file("node1.key"), "RAFTKV_TLS_CA_CERT_FILE=" + a.file("ca.crt")}, nil},
		{"another node's certificate", "a quorum is still available", nil, a.flags("node3")},
		{"an expired certificate", "does not accept this node's certificate", nil, a.flags("late")},
		{"another CA's certificate", "is not accepted", nil, foreign.flags("node1")},
		{"no such file", "cannot read", nil, a.flags("nobody")},
	} {
		for _, also := range [][]string{nil, {"--foreign", lives.Raft}} {
			out, err := recover(try.env, append(slices.Clone(try.flags), also...)...)
			_, out, _ = strings.Cut(out, "raftkv: ") // progress lines come first
			if err == nil || !strings.Contains(out, try.want) || strings.Count(out, "\n") != 1 || strings.Contains(out, "--foreign") {
				t.Errorf("%s %q: %v, %s", try.name, also, err, out)
			}
		}
	}
	lives.Kill()
	if out, err := recover(nil); err != nil || !strings.Contains(out, "is now the only voter") {
		t.Errorf("with all other members down: %v, %s", err, out)
	}
}
