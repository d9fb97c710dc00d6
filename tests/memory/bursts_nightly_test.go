//go:build integration && nightly

package memory

import (
	"fmt"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// Each client stays just below the size from which a request or reply counts as large.
func TestBurstsFitTheLimit(t *testing.T) {
	t.Parallel()
	const size = 900_000
	limit, value := int64(proc.EnvInt(t, limitEnv, 128))*mib, strings.Repeat("v", size)
	for _, b := range []burst{
		{name: "get", send: overRESP("GET {far}")},
		{name: "gets", send: overRESP("GET {far};GET {far};GET {far};GET {far}")},
		{name: "mget", send: overRESP("MGET {far} a b")},
		{name: "incr-get", send: overRESP("INCR {far}n;GET {far}")},
		{name: "multi-get", send: overRESP("MULTI;INCR {far}n;GET {far};EXEC")},
		{name: "eval", send: overRESP("EVAL redis.call('INCR','{far}n')return(redis.call('GET',KEYS[1])) 1 {far}")},
		{name: "rotate", send: overRESP("RPOPLPUSH {far}list {far}list")},
		{name: "xread", send: overRESP("XREAD BLOCK 0 STREAMS {far}stream 0")},
		{name: "keys", send: overRESP("KEYS *")},
		{name: "series", send: overRESP("TS.MRANGE - + WITHLABELS FILTER a=b")},
		{name: "set", send: overRESP("SET {far} " + value)},
		{name: "getset", send: overRESP("GETSET {far} " + value)},
		{name: "multi-sets", send: overRESP("MULTI" + strings.Repeat(";SET {far} "+value[:size/100], 100) + ";EXEC")},
		{name: "http-get", send: overHTTP("GET", "/key/{far}", "", size)},
		{name: "http-put", send: overHTTP("PUT", "/key/{far}", value, 0)},
		{name: "http-gets", send: overHTTP("POST", "/pipeline", jsonList(`["GET","{far}"]`, 2), 2*size)},
		{name: "http-multi", send: overHTTP("POST", "/multi-exec", `[["SET","{far}","`+value+`"],["GET","{far}"]]`, size)},
	} {
		b.clients, b.mayFail = int(2*limit/size), b.name != "set" // a SET has a short reply, so its senders only have to wait
		run := func(t *testing.T, nodes ...*proc.Node) {
			nodes[0].MustDo("SET", "{far}", value)
			nodes[0].MustDo("RPUSH", "{far}list", value)
			nodes[0].MustDo("XADD", "{far}stream", "*", "f", value)
			for i := range 30 {
				nodes[0].MustDo("TS.CREATE", fmt.Sprint("{far}", i, value[:size/30]), "LABELS", "a", "b")
			}
			b.run(t, nodes...)
		}
		for _, path := range []string{"local", "forwarded", "routed"} {
			t.Run(path+"/"+b.name, func(t *testing.T) {
				t.Parallel()
				run(t, startPath(t, path, limit)...)
			})
		}
	}
}
