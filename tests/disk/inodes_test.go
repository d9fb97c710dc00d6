//go:build integration

package disk

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// Without free inodes the log cannot create a segment. As on a full disk, writes must be rejected
// before they reach the log, so that the term does not change. Reads continue, and writes resume
// when inodes are freed.
func TestNoInodes(t *testing.T) {
	t.Parallel()
	n := proc.NewNode(t, "node1", "--disk-reserve", "8mb")
	proc.SmallDisk(t, n, "size=300m,nr_inodes=60")
	n.Start().WaitReady(proc.Timeout)
	n.MustDo("SET", "k", "v")
	before, err := n.Status()
	proc.Must(t, err)
	var fillers []string
	for i := 0; ; i++ {
		name := filepath.Join(n.Dir, fmt.Sprint("filler", i))
		if err := os.WriteFile(name, nil, 0o600); errors.Is(err, syscall.ENOSPC) {
			break
		} else if err != nil {
			t.Fatal(err)
		}
		fillers = append(fillers, name)
	}
	value := strings.Repeat("x", 4<<20)
	refused := func() bool {
		_, err := n.Do("SET", "large", value)
		if err != nil && !strings.HasPrefix(err.Error(), "MISCONF") {
			t.Fatalf("a write without inodes: %v, want MISCONF", err)
		}
		return err != nil
	}
	proc.Eventually(t, proc.Timeout, "a write is refused", func() error {
		if !refused() {
			return errors.New("it was accepted")
		}
		return nil
	})
	for range 20 { // through several checks of the disk
		refused()
		time.Sleep(100 * time.Millisecond)
	}
	if _, err := n.Do("SET", "k", "w"); err == nil || !strings.HasPrefix(err.Error(), "MISCONF") {
		t.Errorf("a write without inodes: %v, want MISCONF", err)
	}
	if got, err := n.Do("GET", "k"); err != nil || got != "v" {
		t.Errorf("a read without inodes: %v, %v", got, err)
	}
	if now, err := n.Status(); err != nil || now.Term != before.Term {
		t.Errorf("the term went from %d to %d, %v", before.Term, now.Term, err)
	}
	for _, name := range fillers {
		proc.Must(t, os.Remove(name))
	}
	proc.Eventually(t, proc.Timeout, "a write with inodes again", func() error {
		_, err := n.Do("SET", "k", "w")
		return err
	})
}
