//go:build integration

package sharding

import (
	"fmt"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// storeDocuments writes the hashes d:0 to d:n-1, and a hash under another prefix.
func storeDocuments(t *testing.T, client redis.Cmdable, n int, value string) {
	t.Helper()
	pipe := client.Pipeline()
	for i := range n {
		pipe.HSet(ctx, fmt.Sprint("d:", i), "n", i, "value", value)
	}
	pipe.HSet(ctx, "other", "n", 1)
	if _, err := pipe.Exec(ctx); err != nil {
		t.Fatal(err)
	}
}

func TestIndexIsSharedAndDroppedWithItsDocuments(t *testing.T) {
	t.Parallel()
	s := proc.StartSharded(t, 1, 1)
	home := s.Home.Leader()
	home.MustDo("FT.CREATE", "i", "PREFIX", 1, "d:", "SCHEMA", "n", "NUMERIC")
	storeDocuments(t, s.Client(), 2000, "x")
	g2 := s.Add("g2", 2).Follower()
	s.WaitBalanced()
	g2.MustDo("FT.ALIASADD", "a", "i")
	replyHas(t, home, "Alias already exists", "FT.ALIASADD", "a", "i")
	replyHas(t, g2, "[i]", "FT._LIST")

	home.MustDo("ACL", "SETUSER", "reader", "on", ">secret", "%R~d:*", "+@all")
	reader := redis.NewClient(&redis.Options{Addr: g2.RESP, Username: "reader", Password: "secret", ReadTimeout: proc.Timeout})
	defer reader.Close()
	for _, args := range [][]any{{"FT.DROPINDEX", "a", "DD"}, {"FT.CREATE", "all", "SCHEMA", "n", "TAG"}} {
		if err := reader.Do(ctx, args...).Err(); !strings.HasPrefix(fmt.Sprint(err), "NOPERM") {
			t.Errorf("%v: got %v, want NOPERM", args, err)
		}
	}

	replyHas(t, g2, "map[sum:1999000]", "FT.AGGREGATE", "a", "*", "GROUPBY", 0, "REDUCE", "SUM", 1, "@n", "AS", "sum")
	cursor := g2.MustDo("FT.AGGREGATE", "a", "*", "SORTBY", 1, "@n", "MAX", 5, "WITHCURSOR", "COUNT", 1).([]any)[1]
	for i, n := range []*proc.Node{home, s.Groups["g2"].Leader(), g2} {
		replyHas(t, n, fmt.Sprintf("map[n:%d]", i+1), "FT.CURSOR", "READ", "i", cursor)
	}
	if err := reader.Do(ctx, "FT.CURSOR", "READ", "i", cursor).Err(); !strings.HasPrefix(fmt.Sprint(err), "Cursor not found") {
		t.Errorf("another user's cursor: got %v", err)
	}
	replyHas(t, home, "OK", "FT.CURSOR", "DEL", "i", cursor)
	replyHas(t, g2, "Cursor does not exist", "FT.CURSOR", "DEL", "i", cursor)

	s.Move(0, 4000, "g2")
	replyHas(t, g2, "OK", "FT.DROPINDEX", "a", "DD")
	s.WaitBalanced()
	if n, err := s.Client().DBSize(ctx).Result(); n != 1 || err != nil {
		t.Errorf("%d keys remain, want 1: %v", n, err)
	}
	replyHas(t, home, "[]", "FT._LIST")
	replyHas(t, g2, "[]", "FT._LIST")
	for _, n := range []*proc.Node{home, g2} { // each group's archive needs a mark before its first deletion
		awaitReply(t, n, `"kind":"destructive","text":"FT.DROPINDEX`, "RAFT.INSPECT", "EVENTS")
	}

	g2.MustDo("FT.CREATE", "i", "SCHEMA", "n", "NUMERIC")
	home.MustDo("FLUSHALL")
	replyHas(t, g2, "[]", "FT._LIST")
}

func testDropOfDocumentsOutlivesItsNode(t *testing.T, s *proc.Sharded) {
	home, g2 := s.Home.Leader(), s.Groups["g2"].Leader()
	storeDocuments(t, s.Client(), 1000, "x")
	home.MustDo("FT.CREATE", "i", "PREFIX", 1, "d:", "SCHEMA", "n", "NUMERIC")
	g2.Kill() // so that the drop cannot finish yet
	patient := redis.NewClient(&redis.Options{Addr: home.RESP, ReadTimeout: -1, MaxRetries: -1})
	defer patient.Close()
	done := make(chan error, 1)
	go func() { done <- patient.Do(ctx, "FT.DROPINDEX", "i", "DD").Err() }()
	awaitReply(t, home, `"kind":"destructive","text":"FT.DROPINDEX`, "RAFT.INSPECT", "EVENTS")
	replyHas(t, home, "[i]", "FT._LIST") // until the documents are gone
	home.Kill()
	if err := <-done; err == nil {
		t.Fatal("the drop reports success while a group is down")
	}
	home.Start()
	g2.Start().WaitReady(proc.Timeout)
	home.WaitReady(proc.Timeout)
	awaitReply(t, home, "OK", "FT.CREATE", "i", "PREFIX", 1, "d:", "SCHEMA", "n", "NUMERIC") // waits for the drop
	if n := home.MustDo("DBSIZE").(int64) + g2.MustDo("DBSIZE").(int64); n != 1 {
		t.Errorf("%d keys remain, want 1", n)
	}
}
