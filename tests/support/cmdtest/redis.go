package cmdtest

import (
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
	"testing"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/tests/support/realredis"
)

// Redis is a connection to a dedicated redis-server.
type Redis struct {
	t    *testing.T
	Conn *realredis.Conn
}

// Do sends a command and returns the raw reply.
func (r *Redis) Do(args ...string) []byte {
	r.t.Helper()
	raw := make([][]byte, len(args))
	for i, a := range args {
		raw[i] = []byte(a)
	}
	reply, err := r.Conn.Do(raw)
	if err != nil {
		r.t.Fatalf("%.1000q: %v", args, err)
	}
	return reply
}

// NewRedis wraps a connection. An I/O error on it fails t.
func NewRedis(t *testing.T, conn *realredis.Conn) *Redis { return &Redis{t, conn} }

// StartRedis starts the reference Redis version.
func StartRedis(t *testing.T) *Redis {
	t.Helper()
	return &Redis{t, realredis.Followed.Run(t).Client(t)}
}

// StartRedis70 starts Redis 7.0 and sets our cluster version below feature.Redis72. It covers
// behavior that 7.2 shares with 7.0 but Valkey, our stand-in for 7.2, does not.
func StartRedis70(t *testing.T, our *Store) *Redis {
	t.Helper()
	our.Version = feature.Redis72 - 1
	return &Redis{t, realredis.Former.Run(t).Client(t)}
}

// WithRedis runs test in RESP2 and RESP3, each time with a fresh Redis and a fresh keyspace.
func WithRedis(t *testing.T, test func(t *testing.T, real *Redis, our *Store)) {
	t.Helper()
	WithServer(t, func(t *testing.T, _ *Store) *Redis { return StartRedis(t) }, test)
}

// WithRedis70 is like WithRedis but uses StartRedis70.
func WithRedis70(t *testing.T, test func(t *testing.T, real *Redis, our *Store)) {
	t.Helper()
	WithServer(t, StartRedis70, test)
}

// WithServer is like WithRedis for the server that start returns.
func WithServer(t *testing.T, start func(*testing.T, *Store) *Redis, test func(t *testing.T, real *Redis, our *Store)) {
	t.Helper()
	for proto := 2; proto <= 3; proto++ {
		t.Run(fmt.Sprintf("RESP%d", proto), func(t *testing.T) {
			our := NewStore(proto)
			real := start(t, our)
			real.Do("HELLO", strconv.Itoa(proto))
			test(t, real, our)
		})
	}
}

// activeFields match the XINFO consumer fields that Redis 7.0 lacks.
var activeFields = []*regexp.Regexp{
	regexp.MustCompile(`(?s)([*%])(10|5)\r\n(\$4\r\nname\r\n\$\d+\r\n.*?\r\n\$9\r\nseen-time\r\n:-?\d+\r\n)\$11\r\nactive-time\r\n:-?\d+\r\n`),
	regexp.MustCompile(`(?s)([*%])(8|4)\r\n(\$4\r\nname\r\n\$\d+\r\n.*?\r\n\$7\r\npending\r\n:\d+\r\n\$4\r\nidle\r\n:\d+\r\n)\$8\r\ninactive\r\n:-?\d+\r\n`),
}

// As70 removes the consumer fields added in Redis 7.2 from a reply.
func As70(reply []byte) []byte {
	less := map[string]string{"10": "8", "5": "4", "8": "6", "4": "3"}
	for _, re := range activeFields {
		reply = re.ReplaceAllFunc(reply, func(b []byte) []byte {
			m := re.FindSubmatch(b)
			return slices.Concat(m[1], []byte(less[string(m[2])]+"\r\n"), m[3])
		})
	}
	return reply
}

// MakeConsumer creates the consumer on Redis 7.0 after an empty read, which 7.2 does itself.
func MakeConsumer(real *Redis, args []string, reply []byte) {
	if reply[0] == '-' {
		return
	}
	switch args[0] {
	case "XCLAIM", "XAUTOCLAIM":
		real.Do("XGROUP", "CREATECONSUMER", args[1], args[2], args[3])
	case "XREADGROUP":
		argv := make(command.Args, len(args))
		for i := range args {
			argv[i] = []byte(args[i])
		}
		c, _ := NewStore(2).Table.Get(argv[0])
		w, _ := c.Waits(argv, math.MaxInt64) // parses the call even if it does not block
		for _, key := range w.Keys {
			real.Do("XGROUP", "CREATECONSUMER", string(key), string(w.Group), string(w.Consumer))
		}
	}
}
