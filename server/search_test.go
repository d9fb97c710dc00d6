package server

import (
	"fmt"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/cluster/api"
)

const (
	findRed   = "FT.SEARCH idx @c:{red} NOCONTENT\r\n"
	foundNone = "*1\r\n:0\r\n"
	foundOne  = "*2\r\n:1\r\n$5\r\ndoc:1\r\n"
)

func newSearchServer(t *testing.T) (*testServer, *client) {
	s := newTestServer(t)
	c := s.dial()
	c.roundTrip("FT.CREATE idx PREFIX 1 doc: SCHEMA c TAG\r\nHSET doc:1 c red\r\n", "+OK\r\n:1\r\n")
	return s, c
}

func TestSearchKeepsItsPlaceInAPipeline(t *testing.T) {
	_, c := newSearchServer(t)
	c.roundTrip(findRed+"HSET doc:1 c blue\r\n"+findRed+"HSET doc:1 c red\r\n"+findRed, foundOne+":0\r\n"+foundNone+":0\r\n"+foundOne)
	c.roundTrip("FT.EXPLAIN idx *\r\n", "$11\r\n<WILDCARD>\n\r\n")
	c.roundTrip("FT.EXPLAINCLI idx *\r\n", "*2\r\n$10\r\n<WILDCARD>\r\n$0\r\n\r\n")
	c.roundTrip("FT.DROPINDEX idx\r\n"+findRed+"FT.INFO idx\r\n", "+OK\r\n-idx: no such index\r\n-Unknown index name\r\n")
}

func TestSearchWaitsForTheReadLevel(t *testing.T) {
	s, c := newSearchServer(t)
	s.fake.set(func(f *fake) { f.self, f.leader = false, node2 })
	c.roundTrip(findRed+"MULTI\r\n"+findRed+"EXEC\r\n", foundOne+"+OK\r\n+QUEUED\r\n*1\r\n"+foundOne)
	s.fake.set(func(f *fake) { f.barrierErr = api.ErrNoLeader })
	c.send(findRed)
	c.expect("-CLUSTERDOWN")
	c.readUntil("\r\n")
	c.roundTrip("RAFT.READ LOCAL "+findRed, foundOne)
}

func TestSearchTicksForExpiredDocuments(t *testing.T) {
	s, c := newSearchServer(t)
	c.roundTrip("PEXPIRE doc:1 10\r\n", ":1\r\n")
	s.fake.set(func(f *fake) { f.now += 10 })
	c.roundTrip("MULTI\r\n"+findRed+"EXEC\r\n", "+OK\r\n+QUEUED\r\n*1\r\n"+foundNone)
}

func TestSearchInTransactions(t *testing.T) {
	s, c := newSearchServer(t)
	const (
		queued  = "+QUEUED\r\n"
		refused = "-ERR a transaction cannot write after it has queried a search index\r\n-EXECABORT Transaction discarded because of previous errors.\r\n"
	)
	c.roundTrip("HSET other c red\r\nMULTI\r\n"+findRed+"HGET doc:1 c\r\nFT.SEARCH none *\r\nFT.TAGVALS idx c\r\nEXEC\r\nDEL other\r\n",
		":1\r\n+OK\r\n"+queued+queued+queued+queued+"*4\r\n"+foundOne+"$3\r\nred\r\n-none: no such index\r\n*1\r\n$3\r\nred\r\n:1\r\n")
	c.roundTrip("MULTI\r\n"+findRed+"DEL doc:1\r\nEXEC\r\n", "+OK\r\n"+queued+refused)
	c.roundTrip("WATCH w\r\nMULTI\r\n"+findRed+"EXEC\r\nWATCH w\r\n", "+OK\r\n+OK\r\n"+queued+"*1\r\n"+foundOne+"+OK\r\n")
	s.dial().roundTrip("SET w 1\r\n", "+OK\r\n")
	c.roundTrip("MULTI\r\n"+findRed+"EXEC\r\n", "+OK\r\n"+queued+"*-1\r\n")
}

func TestSearchIsRefusedInScripts(t *testing.T) {
	_, c := newSearchServer(t)
	c.roundTrip("EVAL \"return redis.pcall('FT.SEARCH', 'idx', '*')\" 0\r\n", "-ERR This Redis command is not allowed from script\r\n")
}

func TestSearchNeedsAllPrefixes(t *testing.T) {
	s, admin := newSearchServer(t)
	admin.roundTrip("FT.ALIASADD doc:1x idx\r\nACL SETUSER some on nopass +@all ~doc:1*\r\nACL SETUSER writer on nopass +@all %W~*\r\n"+
		"ACL SETUSER reader on nopass +@read +@connection +@transaction %R~doc:*\r\n", "+OK\r\n+OK\r\n+OK\r\n+OK\r\n")
	const denied = "-NOPERM User does not have the required permissions to query the index\r\n"
	c := s.dial()
	for _, user := range []string{"some", "writer"} {
		c.roundTrip("AUTH "+user+" x\r\n", "+OK\r\n")
		for _, line := range []string{findRed, "FT.SEARCH doc:1x *\r\n", "FT.INFO doc:1x\r\n", "FT.TAGVALS idx c\r\n", "FT.EXPLAIN idx @none:x\r\n",
			"FT.HYBRID idx SEARCH * VSIM @none $q\r\n", "FT.SYNDUMP doc:1x\r\n"} {
			c.roundTrip(line+"MULTI\r\n"+line+"EXEC\r\n", denied+"+OK\r\n+QUEUED\r\n*1\r\n"+denied)
		}
	}
	c.roundTrip("AUTH reader x\r\n"+findRed, "+OK\r\n"+foundOne)
	c.roundTrip("MULTI\r\n"+findRed+"AUTH some x\r\n"+findRed+"EXEC\r\n", "+OK\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n*3\r\n"+foundOne+"+OK\r\n"+denied)
}

func TestSearchSettingsNeedAnAdministrator(t *testing.T) {
	s, admin := newSearchServer(t)
	for _, rule := range []string{"-@admin", "-@dangerous"} {
		admin.roundTrip("ACL SETUSER app on nopass ~* +@all "+rule+"\r\n", "+OK\r\n")
		s.dial().roundTrip("AUTH app x\r\nFT.CONFIG SET MAXSEARCHRESULTS 1\r\n",
			"+OK\r\n-NOPERM User app has no permissions to run the 'ft.config|set' command\r\n")
	}
}

func TestIndexDenialsAreLogged(t *testing.T) {
	s, admin := newSearchServer(t)
	admin.roundTrip("ACL SETUSER some on nopass +@all ~doc:1*\r\n", "+OK\r\n")
	c := s.dial()
	c.roundTrip("AUTH some x\r\n", "+OK\r\n")
	for _, tt := range []struct{ lines, context string }{
		{"FT.DROPINDEX idx DD", "toplevel"},
		{"FT.SYNDUMP idx", "toplevel"},
		{"RAFT.FENCE FT.ALTER idx SCHEMA ADD n TAG", "toplevel"},
		{"MULTI\r\nSET doc:10 x\r\nFT.SYNDUMP idx\r\nEXEC", "multi"},
		{`EVAL "return redis.pcall('FT.DROPINDEX', 'idx')" 0`, "lua"},
	} {
		admin.roundTrip("ACL LOG RESET\r\n", "+OK\r\n")
		c.send(tt.lines + "\r\nPING\r\n")
		c.readUntil("+PONG\r\n")
		admin.seen.Reset()
		admin.send("ACL LOG\r\nPING\r\n")
		admin.readUntil("+PONG\r\n")
		want := fmt.Sprintf(":1 $6 reason $3 key $7 context $%d %s $6 object $3 idx $8 username $4 some", len(tt.context), tt.context)
		if got := strings.Join(strings.Fields(admin.seen.String()), " "); !strings.HasPrefix(got, "*1 ") || !strings.Contains(got, want) {
			t.Errorf("%q: got %s, want one entry with %s", tt.lines, got, want)
		}
	}
}
