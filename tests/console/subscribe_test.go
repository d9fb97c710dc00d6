//go:build integration

package console

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// A feed is the response to a subscribe request.
type feed struct {
	t       *testing.T
	status  int
	body    io.Closer
	updates *json.Decoder
}

// subscribe takes a name with a * for a pattern.
func (p page) subscribe(names ...string) feed {
	p.t.Helper()
	ctx, cancel := context.WithTimeout(p.t.Context(), proc.Timeout)
	p.t.Cleanup(cancel)
	var list []map[string]any
	for _, name := range names {
		list = append(list, map[string]any{"name": []byte(name), "pattern": strings.Contains(name, "*")})
	}
	answer := p.send(ctx, "subscribe", map[string]any{"subscriptions": list})
	return feed{p.t, answer.StatusCode, answer.Body, json.NewDecoder(answer.Body)}
}

// expect reads replies and messages, and checks how each begins. Without any, it expects the end of the feed.
func (f feed) expect(want ...string) {
	f.t.Helper()
	var got []string
	for len(got) < max(1, len(want)) {
		var u struct {
			Replies  []reply
			Messages []struct{ Channel, Payload reply }
		}
		if err := f.updates.Decode(&u); err == io.EOF && want == nil {
			return
		} else if err != nil {
			f.t.Fatalf("got %q and then %v, want %q", got, err, want)
		}
		for _, r := range u.Replies {
			got = append(got, r.String())
		}
		for _, m := range u.Messages {
			got = append(got, fmt.Sprint(m.Channel, " ", m.Payload))
		}
	}
	for i := range got {
		if i >= len(want) || !strings.HasPrefix(got[i], want[i]) {
			f.t.Fatalf("got %q, want %q", got, want)
		}
	}
}

func TestSubscriberIsAClient(t *testing.T) {
	t.Parallel()
	n := proc.NewNode(t, "node1").Start().WaitReady(proc.Timeout)
	const rules = "ACL SETUSER app reset on >pw &app:* +@pubsub"
	admin := page{t, n, "none"}
	for _, tt := range []struct {
		name string
		end  func(app page)
	}{
		{"a lost channel", func(page) { admin.run(0, true, "ACL SETUSER app resetchannels") }},
		{"a new password", func(page) { admin.run(0, true, "ACL SETUSER app <pw >new") }},
		{"a deleted user", func(page) { admin.run(0, true, "ACL DELUSER app") }},
		{"CLIENT KILL", func(page) { admin.run(0, true, "CLIENT KILL USER app") }},
		{"a logout", func(app page) { app.post("logout", nil) }},
	} {
		t.Log(tt.name)
		admin.run(0, true, rules)
		app := login(t, n, "app", "pw")
		f := app.subscribe("secret", "app:*")
		f.expect("-NOPERM", "[$psubscribe $app:* :1]")
		if got := admin.run(0, false, "CLIENT LIST TYPE pubsub").String(); !strings.Contains(got, "name=console") || !strings.Contains(got, " addr=127.") {
			t.Errorf("got clients %s, want the console with its address", got)
		}
		admin.run(0, false, "PUBLISH secret hidden; PUBLISH app:\xff \x00")
		f.expect("$app:\xff $\x00")
		tt.end(app)
		admin.run(0, false, "PUBLISH app:1 late")
		f.expect()
	}

	left := admin.subscribe("left")
	left.expect("[$subscribe")
	left.body.Close()
	proc.Eventually(t, proc.Timeout, "the end of the subscribers", func() error {
		if got := admin.run(0, false, "CLIENT LIST").String(); strings.Contains(got, "name=console") {
			return fmt.Errorf("got clients %s", got)
		}
		return nil
	})

	f := admin.subscribe("c")
	f.expect("[$subscribe")
	admin.run(0, true, "CONFIG SET maxclients 1")
	if got := admin.subscribe("c").status; got != http.StatusConflict {
		t.Errorf("at maxclients: got status %d, want 409", got)
	}
	n.Term()
	f.expect() // a shutdown that timed out would cut the response short
}
