//go:build integration

package sharding

import (
	"fmt"
	"strings"
	"testing"
)

func testCollectAndAliasesThroughTheRouter(t *testing.T, r *routed) {
	c := dialPlain(t, r.Home.Nodes[0])
	c.do("FT.CREATE i SCHEMA kind TAG n NUMERIC; FT.ALIASADD a i", "OK; OK")
	for n := range 12 {
		for _, tag := range r.tags { // each group has the same values
			c.do(fmt.Sprintf("HSET %s%d kind k%d n %[2]d", tag, n, n%2), "2")
		}
	}
	for _, group := range r.Groups {
		c := dialPlain(t, group.Nodes[0])
		c.do("FT.ALIASLIST i", "[a]")
		c.do("FT.AGGREGATE a * GROUPBY 1 @kind REDUCE COLLECT 10 FIELDS 1 @n SORTBY 2 @n DESC LIMIT 1 2 AS c SORTBY 1 @kind",
			"[2 [kind k0 c [[n 10] [n 8]]] [kind k1 c [[n 11] [n 9]]]]")
		c.do("FT.AGGREGATE a * LOAD * GROUPBY 0 REDUCE COLLECT 9 FIELDS * DISTINCT SORTBY 1 @n LIMIT 0 2 AS c",
			"[1 [c [[n 0 kind k0] [n 1 kind k1]]]]")
		c.do("FT.AGGREGATE a @n==3 GROUPBY 0 REDUCE COLLECT 3 FIELDS 1 @n REDUCE COLLECT 4 fields 1 @n distinct AS d DIALECT 2",
			"[1 [__generated_aliascollectfields,1,n [[n 3] [n 3]] d [[n 3]]]]")
	}
}

func testSearchWindowOverRESP3(t *testing.T, r *routed) {
	c := dialPlain(t, r.Home.Nodes[0])
	c.do("FT.CREATE i SCHEMA n NUMERIC; HELLO 3", "OK; [server …")
	for n := range 5 {
		for _, tag := range r.tags {
			c.do(fmt.Sprintf("HSET %s%d n %[2]d", tag, n), "1")
		}
	}
	c.send("FT.SEARCH i * SORTBY n LIMIT 4 2")
	if got := c.next(); strings.Count(got, "[n ") != 2 || strings.Count(got, "[n 2]") != 2 {
		t.Errorf("got %s, want the two documents with n 2", got)
	}
}
