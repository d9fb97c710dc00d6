//go:build integration

package imports

import (
	"fmt"
	"net"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/respclient"
)

// newProxy returns the URL of a fake managed service. It replies itself if answer returns RESP for
// the command, and otherwise forwards the command. It cannot forward PSYNC.
func newProxy(t *testing.T, to string, answer func(line string) string) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	proc.Must(t, err)
	t.Cleanup(func() { l.Close() })
	go func() {
		for near, err := l.Accept(); err == nil; near, err = l.Accept() {
			go serveProxy(near, to, answer)
		}
	}()
	return "redis://" + l.Addr().String()
}

func serveProxy(near net.Conn, to string, answer func(line string) string) {
	defer near.Close()
	far, err := respclient.Dial("tcp", to, 0)
	if err != nil {
		return
	}
	defer far.Close()
	commands := resp.NewReader(near)
	for command, err := commands.Read(); err == nil; command, err = commands.Read() {
		var words []string
		for _, word := range command.Elems {
			words = append(words, word.Text())
		}
		out := answer(strings.Join(words, " "))
		if out == "" {
			reply, err := far.Do(encode(command))
			if err != nil {
				return
			}
			out = encode(reply)
		}
		fmt.Fprint(near, out)
	}
}

// encode returns a value in RESP2.
func encode(v resp.Value) string {
	switch {
	case v.IsNull():
		return "$-1\r\n"
	case v.Err() != nil:
		return "-" + v.Err().Error() + "\r\n"
	case v.Kind == resp.KindInt:
		return fmt.Sprintf(":%d\r\n", v.Int)
	case v.Kind != resp.KindArray:
		return bulk(v.Text())
	}
	out := fmt.Sprintf("*%d\r\n", len(v.Elems))
	for _, e := range v.Elems {
		out += encode(e)
	}
	return out
}

func bulk(text string) string { return fmt.Sprintf("$%d\r\n%s\r\n", len(text), text) }

// withoutInfo mimics a service with minimal INFO and no CONFIG.
func withoutInfo(line string) string {
	switch name, _, _ := strings.Cut(line, " "); name {
	case "INFO":
		return bulk("# Server\r\nredis_version:7.1\r\nrole:master\r\ncluster_enabled:0\r\n")
	case "PSYNC", "REPLCONF", "CONFIG":
		return "-ERR unknown command\r\n"
	}
	return ""
}
