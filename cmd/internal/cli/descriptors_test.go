package cli

import (
	"io"
	"log/slog"
	"strings"
	"syscall"
	"testing"
)

func TestSplitDescriptors(t *testing.T) {
	for _, tt := range []struct {
		limit       uint64
		maxclients  int
		redis, http int
	}{
		{1 << 63, 10000, 10000, 10000}, // no limit
		{20256, 10000, 10000, 10000},
		{20255, 10000, 10000, 9999},
		{11256, 10000, 10000, 1000},
		{10256, 10000, 9000, 1000},
		{1024, 10000, 576, 192},
		{1024, 500, 500, 268},
		{1024, 384, 384, 384},
		{272, 10000, 12, 4},
		{272, 1, 1, 1},
	} {
		got, err := splitDescriptors(tt.limit, tt.maxclients)
		if err != nil || got != (connLimits{tt.redis, tt.http}) {
			t.Errorf("limit %d, maxclients %d: got %+v, %v; want %d and %d", tt.limit, tt.maxclients, got, err, tt.redis, tt.http)
		}
	}
	if _, err := splitDescriptors(271, 1); err == nil || !strings.Contains(err.Error(), "ulimit -n") {
		t.Errorf("limit 271: %v", err)
	}
}

// CONFIG SET maxclients is capped by the file descriptor limit.
func TestClientCapacity(t *testing.T) {
	log := slog.New(slog.NewTextHandler(io.Discard, nil))
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		t.Fatal(err)
	}
	if got := clientCapacity(10, 20, log); got < 10 {
		t.Errorf("capacity = %d, want at least 10", got)
	}
	const absurd = 1 << 40 // above fs.nr_open everywhere
	if got, want := clientCapacity(absurd, 20, log), int64(limit.Cur)-20-reservedDescriptors; got != want {
		t.Errorf("capacity = %d for %d requested, want %d", got, int64(absurd), want)
	}
}
