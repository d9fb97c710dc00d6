//go:build integration

package security

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/respclient"
)

// client is a raw connection to a node's RESP port.
type client struct {
	*respclient.Conn
	t    *testing.T
	all  strings.Builder // all received bytes
	gone bool            // the node closed the connection

	// ask is a sentinel command sent after each request, and end is its reply, which delimits the
	// response. The default is PING.
	ask, end string
}

// dialAs connects to n and, if password is set, authenticates. The connection is closed when the
// test ends.
func dialAs(t *testing.T, n *proc.Node, user, password string) *client {
	t.Helper()
	conn := connect(t, n.RESP)
	t.Cleanup(func() { conn.Close() })
	if n.TLS != nil {
		config := n.TLS.Clone()
		config.ServerName = "127.0.0.1"
		conn = tls.Client(conn, config)
	}
	c := &client{Conn: respclient.New(conn, 0), t: t}
	if password != "" {
		if got := c.send(line("AUTH", user, password)); got != "+OK\r\n" {
			t.Fatalf("AUTH %s: %q", user, got)
		}
	}
	return c
}

// dialUnauthenticated connects to a password-protected node without authenticating.
func dialUnauthenticated(t *testing.T, n *proc.Node) *client {
	t.Helper()
	c := dialAs(t, n, "", "")
	c.ask, c.end = line("AUTH", mark, mark), wrongPass // the only command allowed
	return c
}

// mark is a unique delimiter.
const mark = "the-answer-ends-here-"

var marks atomic.Int64

// send writes raw and returns the node's whole response, up to EOF if the node closes the
// connection.
func (c *client) send(raw string) string {
	c.t.Helper()
	_ = c.SetDeadline(time.Now().Add(proc.Timeout))
	ask, end := c.ask, c.end
	if ask == "" {
		text := fmt.Sprint(mark, marks.Add(1)) // unique, because a reply may quote the previous mark
		ask, end = line("PING", text), fmt.Sprintf("$%d\r\n%s\r\n", len(text), text)
	}
	_ = c.Send(raw + ask) // the node may close the connection mid-write
	var got strings.Builder
	for {
		text, err := c.ReadLine()
		got.WriteString(text)
		c.all.WriteString(text)
		if before, ok := strings.CutSuffix(got.String(), end); ok {
			return before
		}
		if err != nil {
			var late net.Error
			if errors.As(err, &late) && late.Timeout() {
				c.t.Fatalf("%.60q: after %s only %.200q", raw, proc.Timeout, got.String())
			}
			c.gone = true
			return got.String()
		}
	}
}

// line encodes a command as a RESP array.
var line = respclient.Encode[string]

// inline encodes an inline command.
func inline(words ...string) string {
	var b strings.Builder
	for i, w := range words {
		if i > 0 {
			b.WriteByte(' ')
		}
		fmt.Fprintf(&b, "%q", w)
	}
	return b.String() + "\r\n"
}

// declared describes a command or subcommand from the COMMAND reply.
type declared struct {
	words []string // command name and optional subcommand
	arity int      // includes the name; negative means a minimum
	flags string
	keyed bool // has keys, not just shard channels
}

// anyLine returns a command line of valid arity with every argument set to word. A command that
// wraps another command gets GET.
func (d declared) anyLine(word string) []string {
	words := d.words
	if words[0] == "raft.fence" || words[0] == "raft.once" {
		return append(slices.Concat(words, slices.Repeat([]string{"1"}, -d.arity-2)), "GET", word)
	}
	for len(words) < max(d.arity, -d.arity) {
		words = append(words[:len(words):len(words)], word)
	}
	return words
}

// commands lists a node's commands, with containers replaced by their subcommands.
func commands(t *testing.T, n *proc.Node) (list []declared) {
	t.Helper()
	var walk func(reply any)
	walk = func(reply any) {
		for _, one := range reply.([]any) {
			f := one.([]any)
			if subs := f[9].([]any); len(subs) > 0 && f[1].(int64) == -2 {
				walk(subs)
				continue
			}
			d := declared{words: strings.Split(f[0].(string), "|"), arity: int(f[1].(int64)), flags: fmt.Sprint(f[2]), keyed: len(f[8].([]any)) > 0 && !strings.Contains(fmt.Sprint(f[8]), "not_key")}
			list = append(list, d)
			if subs := f[9].([]any); len(subs) > 0 {
				walk(subs)
			}
		}
	}
	walk(n.MustDo("COMMAND"))
	if len(list) < 120 {
		t.Fatalf("only %d commands", len(list))
	}
	return list
}
