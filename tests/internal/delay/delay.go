// Package delay adds the latency of a network to loopback connections. It does not model TCP's windows,
// bandwidth or packet loss.
package delay

import (
	"bytes"
	"io"
	"net"
	"sync"
	"time"
)

// Copy writes to dst what it reads from src, oneWay later, until src ends. It holds at most 16 MiB,
// and discards what it cannot write.
func Copy(dst io.Writer, src io.Reader, oneWay time.Duration) {
	type packet struct {
		data []byte
		due  time.Time
	}
	packets := make(chan packet, 256)
	go func() {
		defer close(packets)
		buf := make([]byte, 64<<10)
		for err := error(nil); err == nil; {
			var n int
			n, err = src.Read(buf)
			packets <- packet{bytes.Clone(buf[:n]), time.Now().Add(oneWay)}
		}
	}()
	sleep := newSleeper()
	defer sleep.close()
	for p := range packets {
		sleep.until(p.due)
		_, _ = dst.Write(p.data)
	}
}

// Serve relays the connections of ln to addr with the given round trip, until ln is closed.
func Serve(ln net.Listener, addr string, roundTrip time.Duration) {
	for dialer, err := ln.Accept(); err == nil; dialer, err = ln.Accept() {
		go func() {
			defer dialer.Close()
			target, err := net.Dial("tcp", addr)
			if err != nil {
				return
			}
			var back sync.WaitGroup
			back.Go(func() {
				defer dialer.Close()
				Copy(dialer, target, roundTrip/2)
			})
			Copy(target, dialer, roundTrip/2)
			target.Close()
			back.Wait()
		}()
	}
}
