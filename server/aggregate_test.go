package server

import (
	"strings"
	"testing"

	"github.com/raftkv/raftkv/cluster/api"
)

func TestAggregate(t *testing.T) {
	_, c := newSearchServer(t)
	const (
		count   = "FT.AGGREGATE idx * GROUPBY 1 @c REDUCE COUNT 0 AS n\r\n"
		counted = "*2\r\n:1\r\n*4\r\n$1\r\nc\r\n$3\r\nred\r\n$1\r\nn\r\n$1\r\n2\r\n"
	)
	c.roundTrip("HSET doc:2 c red\r\n"+count+"MULTI\r\n"+count+"EXEC\r\n", ":1\r\n"+counted+"+OK\r\n+QUEUED\r\n*1\r\n"+counted)
}

func TestAggregateJSON(t *testing.T) {
	c := newTestServer(t).dial()
	c.roundTrip("FT.CREATE j ON JSON FILTER @ok SCHEMA $.ok AS ok TAG\r\nJSON.SET a $ '{\"ok\":true,\"n\":10}'\r\n"+
		"JSON.SET b $ '{\"ok\":true,\"n\":9}'\r\nJSON.SET c $ '{\"ok\":false,\"n\":1}'\r\n", "+OK\r\n+OK\r\n+OK\r\n+OK\r\n")
	const lowest = "FT.AGGREGATE j * LOAD 3 $.n AS n SORTBY 1 @n MAX 1 DIALECT "
	c.roundTrip(lowest+"2\r\n"+lowest+"3\r\n", "*2\r\n:2\r\n*2\r\n$1\r\nn\r\n$1\r\n9\r\n*2\r\n:2\r\n*2\r\n$1\r\nn\r\n$3\r\n[9]\r\n")
	c.roundTrip("FT.DROPINDEX j DD\r\nKEYS *\r\n", "+OK\r\n*1\r\n$1\r\nc\r\n")
}

func TestCursorBelongsToItsUser(t *testing.T) {
	s, c := newSearchServer(t)
	c.roundTrip("HSET doc:2 c red\r\nHSET doc:3 c red\r\nACL SETUSER other on nopass +@all ~*\r\n", ":1\r\n:1\r\n+OK\r\n")
	const page = "*2\r\n*2\r\n:3\r\n*0\r\n:"
	c.send("FT.AGGREGATE idx * WITHCURSOR COUNT 1\r\n")
	c.expect(page)
	c.readUntil("\r\n")
	id := strings.TrimSpace(c.seen.String())
	read, del := "FT.CURSOR READ idx "+id+"\r\n", "FT.CURSOR DEL idx "+id+"\r\n"
	gone := "-Cursor not found, id: " + id + "\r\n-Cursor does not exist\r\n"
	s.dial().roundTrip("AUTH other x\r\n"+read+del, "+OK\r\n"+gone)
	s.fake.set(func(f *fake) { f.barrierErr = api.ErrNoLeader }) // the user may have been deleted
	c.send(read)
	c.expect("-CLUSTERDOWN ")
	c.readUntil("\r\n")
	s.fake.set(func(f *fake) { f.barrierErr = nil })
	c.roundTrip(read+del+read+del, page+id+"\r\n+OK\r\n"+gone)
}

func TestSearchSettings(t *testing.T) {
	_, c := newSearchServer(t)
	c.roundTrip("FT.CONFIG SET maxaggregateresults 5\r\nCONFIG GET search-max-agg*\r\nFT.AGGREGATE idx * LIMIT 0 6\r\n",
		"+OK\r\n*2\r\n$28\r\nsearch-max-aggregate-results\r\n$1\r\n5\r\n-LIMIT exceeds maximum of 5\r\n")
	c.roundTrip("FT.CONFIG GET MAXAGG*\r\nFT.CONFIG SET ON_TIMEOUT return\r\nFT.CONFIG SET NOGC 1\r\n",
		"*1\r\n*2\r\n+MAXAGGREGATERESULTS\r\n$1\r\n5\r\n-ERR ON_TIMEOUT other than FAIL is not supported\r\n-Invalid option: NOGC is unknown or not supported\r\n")
}

func TestIndexCreationNeedsAllPrefixes(t *testing.T) {
	s, admin := newSearchServer(t)
	admin.roundTrip("ACL SETUSER u on nopass +@all %R~doc:*\r\n", "+OK\r\n")
	const denied = "-NOPERM User does not have the required permissions to query the index\r\n"
	s.dial().roundTrip("AUTH u x\r\nFT.CREATE all SCHEMA c TAG\r\nMULTI\r\nFT.DROPINDEX idx DD\r\nEXEC\r\nFT.CREATE some PREFIX 1 doc:1 SCHEMA c TAG\r\n",
		"+OK\r\n"+denied+"+OK\r\n+QUEUED\r\n*1\r\n"+denied+"+OK\r\n")
}
