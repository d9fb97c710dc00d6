package promote

import (
	"encoding/json"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cmd/internal/client"
)

// serveStates answers a PING and one request on each connection. The reply is the result of next, unless that is nil.
func serveStates(ln net.Listener, next func() *api.PromotionState) {
	for {
		c, err := ln.Accept()
		if err != nil {
			return
		}
		request := make([]byte, 1024)
		_, _ = c.Read(request) // the next read reports any failure
		_, _ = fmt.Fprint(c, "+PONG\r\n")
		if _, err := c.Read(request); err == nil {
			if s := next(); s != nil {
				s.Self.ID, s.Cluster = "west2", "cluster"
				text, _ := json.Marshal(s)
				_, _ = fmt.Fprintf(c, "$%d\r\n%s\r\n", len(text), text)
			}
		}
		_ = c.Close()
	}
}

func TestPlanWaitsForSlowFallBack(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	var began time.Time
	go serveStates(ln, func() *api.PromotionState {
		switch {
		case began.IsZero():
			began = time.Now()
			return &api.PromotionState{Provisional: true}
		case time.Since(began) < restartTimeout+time.Second:
			return nil
		}
		return &api.PromotionState{Role: api.Retired}
	})
	r := &run{quiet: true}
	defer r.close()
	_, err = new(Flags).inspectAndPlan(t.Context(), r, []client.Address{{Network: "tcp", Host: ln.Addr().String()}})
	if err == nil || !strings.Contains(err.Error(), "was left out") {
		t.Errorf("got %v, want the plan's verdict on the restarted node", err)
	}
}
