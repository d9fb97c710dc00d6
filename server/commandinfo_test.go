package server

import (
	"bytes"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

func TestCommand(t *testing.T) {
	s := newTestServer(t)
	for _, tt := range []struct{ in, want string }{
		{"COMMAND INFO nosuch", "*1\r\n$-1\r\n"},
		{"COMMAND INFO client|nosuch get|x", "*2\r\n$-1\r\n$-1\r\n"},
		{"COMMAND LIST FILTERBY ACLCAT nosuch", "*0\r\n"},
		{"COMMAND LIST FILTERBY PATTERN GETR*", "*1\r\n$8\r\ngetrange\r\n"},
		{"COMMAND LIST FILTERBY PATTERN config|g*", "*1\r\n$10\r\nconfig|get\r\n"},
		{"COMMAND LIST FILTERBY", "-ERR syntax error\r\n"},
		{"COMMAND GETKEYS object encoding k", "*1\r\n$1\r\nk\r\n"},
		{"COMMAND GETKEYS ping x", "-" + string(errNoKeyArguments) + "\r\n"},
		{"COMMAND GETKEYS get k x", "-" + string(errCommandArity) + "\r\n"},
		{"COMMAND GETKEYSANDFLAGS get k", "*1\r\n*2\r\n$1\r\nk\r\n*2\r\n+RO\r\n+access\r\n"},
	} {
		if got := localDo(t, s, strings.Fields(tt.in)...); got != tt.want {
			t.Errorf("%s: got %q, want %q", tt.in, got, tt.want)
		}
	}
	s.dial().roundTrip("HELLO 3\r\nCOMMAND INFO nosuch\r\n", hello3+"*1\r\n_\r\n")
	docs := localDo(t, s, "COMMAND", "DOCS")
	if _, err := resp.Parse([]byte(docs)); err != nil {
		t.Error(err)
	}
	if help := localDo(t, s, "COMMAND", "HELP"); !strings.Contains(help, "GETKEYS") {
		t.Error(help)
	}
}

// The cached replies are correct in both protocols.
func TestCachedCommandReplies(t *testing.T) {
	s := newTestServer(t)
	names := ""
	for _, c := range s.Commands() {
		names += " " + c.Name
	}
	for _, proto := range []string{"3", "2", "3", "2"} {
		c := s.dial()
		answer := func(line string) string {
			const mark = "$4\r\nmark\r\n"
			c.send(line + "\r\nECHO mark\r\n")
			_ = c.conn.SetReadDeadline(time.Now().Add(time.Minute)) // the reply is large
			var got []byte
			for part := make([]byte, 64<<10); !bytes.HasSuffix(got, []byte(mark)); {
				n, err := c.conn.Read(part)
				if got = append(got, part[:n]...); err != nil {
					t.Fatalf("%.20s: %v after %d bytes", line, err, len(got))
				}
			}
			return string(got)
		}
		answer("HELLO " + proto)
		if answer("COMMAND") != answer("COMMAND INFO"+names) || answer("COMMAND DOCS") != answer("COMMAND DOCS"+names) {
			t.Errorf("RESP%s: all at once are not what they are one by one", proto)
		}
	}
}

func TestHelp(t *testing.T) {
	s := newTestServer(t)
	for _, c := range s.Commands() {
		if !slices.ContainsFunc(c.Subcommands, func(sub spec.Command) bool { return sub.Name == "HELP" }) {
			continue
		}
		help := localDo(t, s, c.Name, "HELP")
		for _, sub := range c.Subcommands {
			if !strings.Contains(help, "+"+sub.Name) {
				t.Errorf("%s HELP does not mention %s: %s", c.Name, sub.Name, help)
			}
		}
	}
	if help := localDo(t, s, "RAFT.HELP"); !strings.Contains(help, "+RAFT.TRANSFER [node-id]\r\n") {
		t.Error(help)
	}
}
