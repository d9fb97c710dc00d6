package load

import (
	"context"
	"net"
	"runtime"
	"testing"
)

// A write fails and drops its connection just as its context is canceled.
func TestProbeCanceled(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	for range 20 {
		conn, err := Dial(t.Context(), ln.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		conn.Close()
		p := &Probe{conn: conn}
		if err := p.Write(ended); err == nil || p.conn != nil {
			t.Fatalf("got %v, and the connection %v is kept", err, p.conn)
		}
		runtime.Gosched() // let the context's callback run
	}
}
