//go:build integration

package sharding

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

var ctx = context.Background()

func TestMain(m *testing.M) { os.Exit(proc.Main(m)) }

func awaitReply(t *testing.T, n *proc.Node, want string, args ...any) {
	t.Helper()
	proc.Eventually(t, proc.Timeout, want, func() error { return replyLacks(n, want, args...) })
}

// slotsNode returns the text of a node in CLUSTER SLOTS.
func slotsNode(addr string, name any) string {
	return fmt.Sprintf("[%s %s []]", strings.Replace(addr, ":", " :", 1), name)
}

// replyLacks returns an error unless the text of a command's reply or error contains want.
func replyLacks(n *proc.Node, want string, args ...any) error {
	reply, err := n.Do(args...)
	if err != nil {
		reply = err
	}
	if !strings.Contains(fmt.Sprint(reply), want) {
		return fmt.Errorf("%v: got %v, want %s", args, reply, want)
	}
	return nil
}
