package session

import (
	"errors"
	"io"
	"net"
	"testing"
	"time"

	"github.com/raftkv/raftkv/server/stats"
)

// TestDownloadTooSlow: a client that never stops reading is cut all the same, if it keeps
// falling behind the rate.
func TestDownloadTooSlow(t *testing.T) {
	here, there := net.Pipe()
	defer there.Close()
	const slack = 200 * time.Millisecond
	d := &download{ctx: t.Context(), out: newOutput(here, &stats.Stats{}, atMost(100)), slack: slack, left: slack}
	defer d.end()
	go func() {
		for range time.Tick(slack / 20) {
			if _, err := there.Read(make([]byte, 1)); err != nil {
				return
			}
		}
	}()
	var err error
	for i := 0; i < 100 && err == nil; i++ {
		_, err = d.Write([]byte("x"))
	}
	if !errors.Is(err, errSlowClient) || d.out.stats.OutputCuts.Load() != 1 {
		t.Errorf("%v, %d clients cut", err, d.out.stats.OutputCuts.Load())
	}
}

// TestDownloadAlone: no message gets into a download or behind it, and a client that is ahead
// of the rate saves up no time.
func TestDownloadAlone(t *testing.T) {
	here, there := net.Pipe()
	d := &download{ctx: t.Context(), out: newOutput(here, &stats.Stats{}, atMost(100)), slack: time.Minute, left: time.Minute}
	defer d.end()
	got := make(chan []byte)
	go func() {
		b, _ := io.ReadAll(there)
		got <- b
	}()
	const piece = 10 * downloadRate
	for range 2 {
		if _, err := d.Write(make([]byte, piece)); err != nil {
			t.Fatal(err)
		}
		d.out.Push([]byte(">1\r\n+message\r\n"))
	}
	d.out.end()
	here.Close()
	if n := len(<-got); n != 2*piece || d.left > d.slack {
		t.Errorf("%d bytes came, want %d; %v left", n, 2*piece, d.left)
	}
}
