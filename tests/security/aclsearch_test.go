//go:build integration

package security

import (
	"fmt"
	"strings"
	"testing"
)

// indexed has a command line for every command that reveals or changes what an index covers.
var indexed = []string{
	"FT.SEARCH all *", "FT.SEARCH alias *", "FT.AGGREGATE all * LOAD *", "FT.INFO all", "FT.TAGVALS all t", "FT.EXPLAIN all *", "FT.EXPLAINCLI all *",
	"FT.CURSOR READ all 1", "FT.CURSOR DEL all 1", "FT.CREATE new SCHEMA t TAG", "FT.ALTER all SCHEMA ADD n TAG", "FT.SYNUPDATE all g a b",
	"FT.ALIASADD mine all", "FT.ALIASUPDATE mine all", "FT.ALIASDEL alias", "FT.DROPINDEX all", "FT.DROPINDEX all DD", "FT.DROP all",
	"RAFT.DELDOCS all 1 0", "RAFT.FENCE FT.DROPINDEX all DD", "FT.HYBRID all SEARCH * VSIM @v $q LOAD *", "FT.SYNDUMP all",
	"FT.ALIASLIST all",
	"FT.PROFILE all SEARCH QUERY *", "FT.SPELLCHECK all hiden", "FT.CURSOR GC all 0", "FT._CREATEIFNX new SCHEMA t TAG",
	"FT._ALTERIFNX all SCHEMA ADD n TAG", "FT._ALIASADDIFNX mine all", "FT._ALIASDELIFX alias", "FT._DROPIFX all", "FT._DROPINDEXIFX all DD",
}

// indexes checks that a user who may run every command can use no index that covers a foreign key.
func (w *observer) indexes(t *testing.T) {
	w.attack(t, byCommand, "indexes of keys it may not read", func(t *testing.T) (string, string) {
		w.leader.MustDo("ACL", "SETUSER", "searcher", "on", ">pw", "~app:*", "%W~secret:*", "+@all")
		w.leader.MustDo("HSET", "secret:1", "t", "hidden")
		w.leader.MustDo("FT.CREATE", "all", "PREFIX", 2, "app:", "secret:", "SCHEMA", "t", "TAG")
		w.leader.MustDo("FT.ALIASADD", "alias", "all")
		for _, n := range entryNodes(w) {
			eachForm(func(f form) {
				c := dialAs(t, n, "searcher", "pw")
				for _, l := range indexed {
					got := c.send(f.raw(strings.Fields(l)))
					refused := strings.Contains(got, "-NOPERM") || strings.Contains(got, "not allowed inside a transaction")
					if !refused || strings.Contains(got, "hidden") || strings.Contains(got, "secret") {
						t.Errorf("%s at %s, %s: %q", l, n.ID, f.name, got)
					}
				}
			})
		}
		w.leader.MustDo("FT.DROPINDEX", "alias")
		w.leader.MustDo("ACL", "DELUSER", "searcher")
		w.clean(t, "secret:1")
		return fmt.Sprintf("%d lines, %d forms, leader and follower", len(indexed), len(forms)), "NOPERM each time"
	})
}
