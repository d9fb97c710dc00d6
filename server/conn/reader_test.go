package conn

import (
	"testing"
	"time"

	"github.com/raftkv/raftkv/resp/request"
	"github.com/raftkv/raftkv/server/settings"
)

// A session calls Pending after every slow pipeline, which is every write if the disk or the network is slow.
func TestPendingSeesTheSocketWithoutAllocating(t *testing.T) {
	local, remote := socketPair(t)
	cfg := &ReaderConfig{Settings: new(settings.Settings), LargeCommands: request.NewLargeCommandMemory(1, time.Now)}
	r := NewReader(t.Context(), local, cfg, ReaderHooks{})
	if r.Pending() {
		t.Error("input is pending before the client has sent any")
	}
	if _, err := remote.Write([]byte("PING\r\n")); err != nil {
		t.Fatal(err)
	}
	if err := r.socket.awaitReadable(); err != nil {
		t.Fatal(err)
	}
	if !r.Pending() {
		t.Error("no input is pending after the client has sent a command")
	}
	// The system call itself allocates in rawconn's portable version, which macOS and the race detector use.
	want := testing.AllocsPerRun(100, func() { _ = r.socket.awaitReadable() })
	if got := testing.AllocsPerRun(100, func() { r.Pending() }); got > want {
		t.Errorf("got %v allocations, want at most %v", got, want)
	}
}
