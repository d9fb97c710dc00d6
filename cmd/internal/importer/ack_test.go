package importer

import (
	"bufio"
	"net"
	"strconv"
	"testing"
	"time"

	"github.com/raftkv/raftkv/cmd/internal/client"
	"github.com/raftkv/raftkv/resp"
)

// The acker's timer never fires here, so each acknowledgement after the first answers a GETACK.
func TestAckerAnswersGetAckButWithholdsTheLastByte(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	acks := make(chan string, 8)
	go func() {
		master, err := l.Accept()
		if err != nil {
			return
		}
		defer master.Close()
		_, _ = master.Write([]byte("+PONG\r\n"))
		in := resp.NewReader(bufio.NewReader(master))
		for v, err := in.Read(); err == nil; v, err = in.Read() {
			if len(v.Elems) == 3 {
				acks <- v.Elems[2].Text()
			}
		}
	}()
	c, err := client.Dial(t.Context(), client.Address{Network: "tcp", Host: l.Addr().String()})
	if err != nil {
		t.Fatal(err)
	}
	a, stored := newAcker(), make(chan int64, 1)
	a.interval = time.Hour
	go a.run(t.Context(), c, func() int64 { return <-stored })
	for _, step := range []struct {
		event        func()
		stored, want int64
	}{
		{func() { a.received.Store(100) }, 100, 99},
		{func() { a.received.Store(187); a.request(150) }, 100, 100},
		{a.onStepStored, 187, 186},
	} {
		step.event()
		stored <- step.stored
		select {
		case got := <-acks:
			if got != strconv.FormatInt(step.want, 10) {
				t.Errorf("with %d bytes stored it acknowledges %s, want %d", step.stored, got, step.want)
			}
		case <-time.After(time.Minute):
			t.Fatalf("no acknowledgement of %d", step.want)
		}
	}
}
