package server

import (
	"strconv"
	"testing"
	"time"
)

func TestSlowlog(t *testing.T) {
	s := newTestServer(t, func(o *Options) { o.Now = func() time.Time { return time.Unix(1700000000, 0) } })
	c := s.dial()
	addr := c.conn.LocalAddr().String()
	entry := func(id, name string, words ...string) string {
		e := "*6\r\n:" + id + "\r\n:1700000000\r\n:0\r\n*" + strconv.Itoa(len(words)) + "\r\n"
		for _, w := range append(words, addr, name) {
			e += "$" + strconv.Itoa(len(w)) + "\r\n" + w + "\r\n"
		}
		return e
	}
	for _, tt := range []struct{ in, want string }{
		{"SLOWLOG LEN", ":0\r\n"},
		{"SLOWLOG GET", "*0\r\n"},
		{"SLOWLOG get 1 2", "-ERR unknown subcommand or wrong number of arguments for 'get'. Try SLOWLOG HELP.\r\n"},
		{"CONFIG SET slowlog-log-slower-than 0 slowlog-max-len 2", "+OK\r\n"},
		{"SLOWLOG RESET", "+OK\r\n"},
	} {
		c.send(tt.in + "\r\n")
		c.expect(tt.want)
	}
	c.send("SET k v\r\n")
	c.expect("+OK\r\n")
	c.send("SLOWLOG GET 1\r\n")
	c.expect("*1\r\n" + entry("2", "", "SET", "k", "v"))
	c.send("AUTH default secret\r\n")
	c.expect("+OK\r\n")
	c.send("SLOWLOG GET -1\r\n")
	c.expect("*2\r\n" + entry("4", "", "AUTH", "(redacted)", "(redacted)") + entry("3", "", "SLOWLOG", "GET", "1"))
	c.send("CONFIG SET slowlog-log-slower-than -1\r\nPING\r\nSLOWLOG RESET\r\nSLOWLOG LEN\r\n")
	c.expect("+OK\r\n+PONG\r\n+OK\r\n:0\r\n")
}
