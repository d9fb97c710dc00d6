//go:build integration

package cluster

import (
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// readGate can block the reads of a directory's files, even those that the page cache would serve.
type readGate struct {
	closed  atomic.Bool
	blocked atomic.Int64 // the number of reads that wait
}

// newReadGate returns an open gate for the files that are opened in dir from now on. It uses fanotify, which needs root.
func newReadGate(t *testing.T, dir string) *readGate {
	t.Helper()
	fd, err := unix.FanotifyInit(unix.FAN_CLASS_CONTENT|unix.FAN_CLOEXEC|unix.FAN_NONBLOCK, unix.O_RDONLY|unix.O_CLOEXEC)
	proc.Must(t, err)
	events := os.NewFile(uintptr(fd), "fanotify")
	t.Cleanup(func() { events.Close() }) // releases the blocked reads
	proc.Must(t, unix.FanotifyMark(fd, unix.FAN_MARK_ADD, unix.FAN_ACCESS_PERM|unix.FAN_EVENT_ON_CHILD, unix.AT_FDCWD, dir))
	g := new(readGate)
	go func() {
		var event unix.FanotifyEventMetadata
		for binary.Read(events, binary.NativeEndian, &event) == nil {
			if g.closed.Load() {
				g.blocked.Add(1)
			} else { // an error means that the reader has exited
				_ = binary.Write(events, binary.NativeEndian, unix.FanotifyResponse{Fd: event.Fd, Response: unix.FAN_ALLOW})
			}
			unix.Close(int(event.Fd))
		}
	}()
	return g
}

// The leader still commits entries and sends heartbeats, but it applies nothing.
func TestLeaderWithHungReadIsReplaced(t *testing.T) {
	t.Parallel()
	const keys = coldKeys(20)
	c := proc.StartCluster(t, 3, everythingCold...)
	leader := c.Leader()
	cold := filepath.Join(leader.Dir, "cold")
	proc.Must(t, os.MkdirAll(cold, 0o700))
	gate := newReadGate(t, cold)
	keys.write(t, leader)
	keys.snapshot(t, leader)

	gate.closed.Store(true)
	client := leader.Client()
	go client.Append(t.Context(), "key:0", "!")
	proc.Eventually(t, proc.Timeout, "the leader reads a cold file", func() error {
		if gate.blocked.Load() == 0 {
			return fmt.Errorf("%s has not", leader.ID)
		}
		return nil
	})

	began := time.Now()
	var successor *proc.Node
	proc.Eventually(t, proc.Timeout, "another voter takes a write", func() (err error) {
		for _, n := range c.Nodes {
			if n == leader {
				continue
			}
			if _, err = n.Do("SET", "k", "v"); err == nil {
				successor = n
				break
			}
		}
		return err
	})
	t.Logf("writes resumed after %s", time.Since(began).Round(time.Millisecond))
	if got, want := successor.MustDo("GET", "key:0"), coldValue(0)+"!"; got != want {
		t.Errorf("the committed APPEND left %d bytes, want %d", len(fmt.Sprint(got)), len(want))
	}
}
