package session

import (
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/raftkv/raftkv/resp/request"
	"github.com/tidwall/redcon"
)

// dialRedcon returns a client connected to a redcon.Server that serves sh, and a channel that is closed
// when redcon releases the connection.
func dialRedcon(t *testing.T, sh *Shared) (client net.Conn, released chan struct{}) {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	released, ended := make(chan struct{}), make(chan struct{})
	go redcon.Serve(Guard(ln), Handle, func(c redcon.Conn) bool {
		sh.Attach(Port{}, c, func() { close(ended) })
		return true
	}, func(c redcon.Conn, err error) {
		close(released)
		Release(c, err)
	})
	if client, err = net.Dial("tcp", ln.Addr().String()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		client.Close()
		<-ended
		ln.Close()
	})
	return client, released
}

// A client keeps being served, in order, across each way of detaching from redcon.
func TestDetach(t *testing.T) {
	const get, null = "*2\r\n$3\r\nGET\r\n$1\r\nk\r\n", "$-1\r\n"
	for _, tt := range []struct{ name, send, want string }{
		{"idle before the first command", "", ""},
		{"idle after a pipeline", get + "DBSIZE\r\n", null + ":0\r\n"},
		{"large pipeline", strings.Repeat(get, maxAttachedBytes), strings.Repeat(null, maxAttachedBytes)},
		{"blocking command", "XREAD STREAMS k 0\r\n" + get, "*-1\r\n" + null},
	} {
		t.Run(tt.name, func(t *testing.T) {
			sh := newShared(t)
			sh.Users.MarkCaughtUp()
			client, released := dialRedcon(t, sh)
			_ = client.SetDeadline(time.Now().Add(time.Minute))
			roundTrip := func(send, want string) {
				t.Helper()
				go io.WriteString(client, send)
				got := make([]byte, len(want))
				if _, err := io.ReadFull(client, got); err != nil || string(got) != want {
					t.Fatalf("got %.40q, %v; want %.40q", got, err, want)
				}
			}
			roundTrip(tt.send, tt.want)
			<-released
			roundTrip(get, null)
		})
	}
}

// A client that is never idle detaches long before it has sent maxAttachedBytes.
func TestBusyClientDetaches(t *testing.T) {
	const get, null = "*2\r\n$3\r\nGET\r\n$1\r\nk\r\n", "$-1\r\n"
	sh := newShared(t)
	sh.Users.MarkCaughtUp()
	client, released := dialRedcon(t, sh)
	_ = client.SetDeadline(time.Now().Add(time.Minute))
	for range maxAttachedPipelines + 1 {
		_, _ = io.WriteString(client, get)
		got := make([]byte, len(null))
		if _, err := io.ReadFull(client, got); err != nil || string(got) != null {
			t.Fatalf("got %q, %v; want %q", got, err, null)
		}
	}
	select {
	case <-released:
	default:
		t.Error("the connection is still attached")
	}
}

// repeatReader returns the same bytes on every read.
type repeatReader []byte

func (r repeatReader) Read(b []byte) (int, error) { return copy(b, r), nil }

// sink makes benchmark allocations escape to the heap.
var sink [2]any

// BenchmarkRedcon measures the costs that make connections detach: the buffers of an attached
// connection, and the work per command compared with parsing in place.
func BenchmarkRedcon(b *testing.B) {
	const depth = 16
	input := repeatReader(strings.Repeat("*2\r\n$3\r\nGET\r\n$16\r\nkey:000000000001\r\n", depth))
	b.Run("buffers", func(b *testing.B) {
		b.ReportAllocs()
		for b.Loop() {
			sink = [2]any{redcon.NewReader(input), redcon.NewWriter(io.Discard)}
		}
	})
	b.Run("attached", func(b *testing.B) {
		b.ReportAllocs()
		r := redcon.NewReader(input)
		for n := 0; n < b.N; {
			cmds, _ := r.ReadCommands()
			n += len(cmds)
		}
	})
	b.Run("detached", func(b *testing.B) {
		b.ReportAllocs()
		r := request.NewReader(input)
		for n := 0; n < b.N; {
			frames, _ := r.Next(request.Limits{MaxBulk: 1 << 20, MaxCommand: 1 << 20})
			n += len(frames)
		}
	})
}
