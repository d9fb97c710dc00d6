package server

import (
	"slices"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/feature"
)

func TestIndexCannotHideAForeignAlias(t *testing.T) {
	s, admin := newSearchServer(t)
	admin.roundTrip("FT.ALIASADD shop idx\r\nACL SETUSER a on nopass +@all ~a:*\r\n", "+OK\r\n+OK\r\n")
	const create, denied = "FT.CREATE shop PREFIX 1 a: SCHEMA c TAG", "-NOPERM User does not have the required permissions to query the index\r\n"
	c := s.dial()
	c.roundTrip("AUTH a x\r\n"+create+"\r\nMULTI\r\n"+create+"\r\nEXEC\r\n", "+OK\r\n"+denied+"+OK\r\n+QUEUED\r\n*1\r\n"+denied)
	c.roundTrip("EVAL \"return redis.pcall('FT.CREATE', 'shop', 'PREFIX', 1, 'a:', 'SCHEMA', 'c', 'TAG')\" 0\r\n", denied)
	admin.roundTrip("FT.SEARCH shop * NOCONTENT\r\n"+create+"\r\n", foundOne+"+OK\r\n")
}

func TestSearchCategories(t *testing.T) {
	s, admin := newSearchServer(t)
	const definitions = "FT.CREATE FT.ALTER FT.ALIASADD FT.ALIASUPDATE FT.ALIASDEL FT.SYNUPDATE"
	const descriptions = "FT.INFO FT.EXPLAIN FT.EXPLAINCLI FT.SYNDUMP FT._LIST"
	lines := []string{
		"FT.CREATE i SCHEMA c TAG", "FT.ALTER i SCHEMA ADD d TAG", "FT.ALIASADD a i", "FT.ALIASUPDATE a i", "FT.ALIASDEL a", "FT.SYNUPDATE i g x",
		"FT.INFO i", "FT.EXPLAIN i *", "FT.EXPLAINCLI i *", "FT.SYNDUMP i", "FT._LIST", "FT.SEARCH i *", "FT.CONFIG SET MAXSEARCHRESULTS 0",
	}
	for _, tt := range []struct{ rules, before, after string }{
		{"+@read +@write -@dangerous", definitions + " " + descriptions + " FT.SEARCH", "FT.SEARCH"},
		{"+@search", definitions + " " + descriptions + " FT.SEARCH FT.CONFIG", definitions + " " + descriptions + " FT.SEARCH"},
		{"+@all -@write", descriptions + " FT.SEARCH FT.CONFIG", descriptions + " FT.SEARCH FT.CONFIG"},
		{"+@all -@search", "", ""},
		{"+@admin", "FT.CONFIG", "FT._LIST FT.CONFIG"},
	} {
		admin.roundTrip("ACL SETUSER u reset on nopass ~* "+tt.rules+"\r\n", "+OK\r\n")
		for version, want := range map[uint64]string{feature.SearchCategories - 1: tt.before, feature.SearchCategories: tt.after} {
			s.shared.Users.SetVersion(version)
			var allowed []string
			for _, line := range lines {
				admin.seen.Reset()
				admin.send("ACL DRYRUN u " + line + "\r\nPING\r\n")
				if admin.readUntil("+PONG\r\n"); strings.HasPrefix(admin.seen.String(), "+OK") {
					allowed = append(allowed, strings.Fields(line)[0])
				}
			}
			if got := strings.Join(allowed, " "); got != want {
				t.Errorf("%s at version %d allows %q, want %q", tt.rules, version, got, want)
			}
		}
	}
}

func TestUpgradeNamesTheUsersThatItAffects(t *testing.T) {
	s, admin := newSearchServer(t)
	admin.roundTrip("ACL SETUSER search on +@search\r\nACL SETUSER strings on +@string\r\nACL SETUSER writer on (~* +@write -ft.alter)\r\n", "+OK\r\n+OK\r\n+OK\r\n")
	want := []string{
		`takes commands from the user "search"; to keep them, add the rules +ft.config|set`,
		`takes commands from the user "writer"; to keep them, add the rules +ft.aliasadd +ft.aliasdel +ft.aliasupdate +ft.create +ft.synupdate`,
	}
	if got := s.shared.Users.Table().Changes(feature.SearchCategories-1, feature.SearchCategories); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
