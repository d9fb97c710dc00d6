//go:build integration

package memory

import (
	"strconv"
	"strings"
	"testing"
)

func TestFullRouterSurvivesManyClients(t *testing.T) {
	t.Parallel()
	const limit, size = 128 * mib, 100_000
	router, owner := startRouter(t, limit, limit)
	value := strings.Repeat("v", size)
	router.MustDo("SET", "{far}", value)
	var err error
	for i := 0; err == nil; i++ {
		_, err = router.Do("SET", "{local}"+strconv.Itoa(i), value)
	}
	if !strings.Contains(err.Error(), "OOM") {
		t.Fatalf("got %v, want OOM", err)
	}
	mgets := jsonList(`["MGET","{far}","{local}0","{far}","{local}1"]`, 5)
	for _, b := range []burst{
		{name: "split reads over HTTP", clients: 50, send: overHTTP("POST", "/pipeline", mgets, 20*size), mayFail: true},
		{name: "long pipelines", clients: 500, send: overRESP("PING" + strings.Repeat(";PTTL {local}0", 300)), mayFail: true},
		{name: "deletion", clients: 1, send: overRESP("DEL {local}0")},
	} {
		b.run(t, router, owner)
	}
}
