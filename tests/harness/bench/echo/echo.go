// Package echo is a bare redcon server, which answers SET and GET without storing anything.
// Its speed is the upper limit for a server that reads its requests with redcon.
package echo

import (
	"bytes"
	"strings"

	"github.com/tidwall/redcon"
)

// ValueSize is the length of every GET's reply in bytes.
const ValueSize = 64

// Serve serves addr until the process exits.
func Serve(addr string) error {
	value := bytes.Repeat([]byte("x"), ValueSize)
	return redcon.ListenAndServe(addr, func(conn redcon.Conn, cmd redcon.Command) { answer(conn, cmd, value) },
		func(redcon.Conn) bool { return true }, nil)
}

func answer(conn redcon.Conn, cmd redcon.Command, value []byte) {
	switch strings.ToUpper(string(cmd.Args[0])) {
	case "SET":
		conn.WriteString("OK")
	case "GET":
		conn.WriteBulk(value)
	case "PING":
		conn.WriteString("PONG")
	default:
		conn.WriteError("ERR unknown command '" + string(cmd.Args[0]) + "'")
	}
}
