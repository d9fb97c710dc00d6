package conn

import (
	"errors"
	"io"
	"net"
	"testing"
	"time"

	"github.com/raftkv/raftkv/server/observe/stats"
)

// A client that keeps reading is still disconnected if it stays below the minimum rate.
func TestDownloadTooSlow(t *testing.T) {
	local, remote := net.Pipe()
	defer remote.Close()
	const slack = 200 * time.Millisecond
	d := &Download{ctx: t.Context(), w: NewWriter(local, nil, &stats.Stats{}, pushLimit(100)), maxSlack: slack, slack: slack}
	defer d.Close()
	go func() {
		for range time.Tick(slack / 20) {
			if _, err := remote.Read(make([]byte, 1)); err != nil {
				return
			}
		}
	}()
	var err error
	for i := 0; i < 100 && err == nil; i++ {
		_, err = d.Write([]byte("x"))
	}
	if !errors.Is(err, errSlowClient) || d.w.stats.OutputDisconnects.Load() != 1 {
		t.Errorf("%v, %d clients disconnected", err, d.w.stats.OutputDisconnects.Load())
	}
}

// No message is sent during or after a download, and a fast client accumulates no extra slack.
func TestDownloadMutesMessages(t *testing.T) {
	local, remote := net.Pipe()
	d := &Download{ctx: t.Context(), w: NewWriter(local, nil, &stats.Stats{}, pushLimit(100)), maxSlack: time.Minute, slack: time.Minute}
	defer d.Close()
	got := make(chan []byte)
	go func() {
		b, _ := io.ReadAll(remote)
		got <- b
	}()
	const chunk = 10 * minDownloadRate
	for range 2 {
		if _, err := d.Write(make([]byte, chunk)); err != nil {
			t.Fatal(err)
		}
		d.w.Push([]byte(">1\r\n+message\r\n"))
	}
	local.Close()
	if n := len(<-got); n != 2*chunk || d.slack > d.maxSlack {
		t.Errorf("%d bytes received, want %d; %v left", n, 2*chunk, d.slack)
	}
}
