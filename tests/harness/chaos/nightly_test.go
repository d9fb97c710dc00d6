//go:build linux && nightly

package chaos

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// TestChaos is a short run of make chaos, which includes the clock faults that TestCombined lacks.
func TestChaos(t *testing.T) { shortRun(t, Options{Duration: 25 * time.Second, Untimed: true}, Run) }

// A run must notice a healthy status while writes fail. The status knows nothing of the clients' permissions.
func TestFalseHealthIsNoticed(t *testing.T) {
	t.Parallel()
	r := started(t)
	proc.Must(t, r.groups[0].Admin("ACL", "SETUSER", "default", "-set"))
	proc.Eventually(t, settleTimeout, "a violation", func() error {
		status := newStatusLog(r)
		stop := status.start(false)
		time.Sleep(2 * writeGrace) // the check is defined over a period
		stop()
		status.check()
		if all := strings.Join(r.violations, "\n"); !strings.Contains(all, "was healthy while writes to group 1 failed") {
			return fmt.Errorf("violations %q", all)
		}
		return nil
	})
}

// A run must notice each change of an abandoned history. This cluster keeps them all, because it is never promoted.
func TestAbandonedChangesAreNoticed(t *testing.T) {
	t.Parallel()
	r := started(t)
	if r.checkTraces(r.fleet.Nodes); len(r.violations) > 0 {
		t.Fatalf("before any change: %q", r.violations)
	}
	proc.Must(t, r.leaveTraces())
	proc.Must(t, r.groups[0].AwaitCaughtUp(settleTimeout))
	r.checkTraces(r.fleet.Nodes)
	for _, tr := range traces {
		if want := fmt.Sprint(tr.change, " of the abandoned history"); !strings.Contains(strings.Join(r.violations, "\n"), want) {
			t.Errorf("got %q, want %q", r.violations, want)
		}
	}
}
