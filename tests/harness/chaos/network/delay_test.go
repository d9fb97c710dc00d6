//go:build linux

package network

import (
	"bytes"
	"fmt"
	"io"
	"testing"
	"time"
)

func TestDelay(t *testing.T) {
	t.Parallel()
	const roundTrip = 20 * time.Millisecond
	n := newNetwork(t, 2)
	if err := n.Delay(roundTrip); err != nil {
		t.Fatal(err)
	}
	ln, err := n.Side(1).Listen(port)
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	go func() {
		if c, err := ln.Accept(); err == nil {
			defer c.Close()
			io.Copy(c, c)
		}
	}()
	c, err := n.Side(0).DialLocal(t.Context(), fmt.Sprintf("%s:%d", n.Side(1).Host(), port))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	c.SetDeadline(time.Now().Add(passes))
	for _, size := range []int{1, 1 << 20} {
		want, got, start := bytes.Repeat([]byte("x"), size), make([]byte, size), time.Now()
		go c.Write(want)
		if _, err := io.ReadFull(c, got); err != nil || !bytes.Equal(got, want) {
			t.Fatalf("the echo of %d bytes differs: %v", size, err)
		}
		if took := time.Since(start); took < roundTrip {
			t.Errorf("the echo of %d bytes took %s, want at least %s", size, took, roundTrip)
		}
	}
}
