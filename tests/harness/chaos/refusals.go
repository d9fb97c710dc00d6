//go:build linux

package chaos

import (
	"errors"
	"fmt"
	"os/exec"
	"strings"

	"github.com/raftkv/raftkv/tests/harness/chaos/fleet"
)

// refusal returns nil if err is a refusal with all the given phrases, which name its reason and its remedy.
func refusal(err error, phrases ...string) error {
	if err == nil {
		return errors.New("it was accepted")
	}
	if exit, ok := errors.AsType[*exec.ExitError](err); ok && !exit.Exited() {
		return fmt.Errorf("the process did not exit: %w", err)
	}
	for _, phrase := range phrases {
		if !strings.Contains(err.Error(), phrase) {
			return fmt.Errorf("the error lacks %q: %w", phrase, err)
		}
	}
	return nil
}

// noteRefusal reports the result of refusal for an unsupported combination.
func (r *run) noteRefusal(what string, err error) {
	if err != nil {
		r.violate("%s is not refused clearly: %v", what, err)
		return
	}
	r.logf("%s is refused", what)
	fmt.Fprintf(r.opts.Out, "refused, as it should be: %s\n", what)
}

// refuseEncryptedBolt checks that a new node does not start with both options. The cluster has only one of them.
func (c *combined) refuseEncryptedBolt() {
	n, key := c.fleet.Nodes[0].Clone(c.file("refused")), c.file("refused-bolt.key")
	n.Reconfigure(func(o *fleet.Options) { o.Keys, o.Flags, o.Release = nil, nil, "" })
	err := n.Run(c.settle, "keygen", key)
	if err == nil {
		err = refusal(n.StartFailure(c.settle, "--log-store", "bolt", "--encryption-key-file", key), "bolt log cannot be encrypted", "--log-store segments")
	}
	kept := "encryption"
	if c.Bolt {
		kept = "the bolt log"
	}
	c.noteRefusal("the bolt log with encryption (keeping "+kept+")", err)
}
