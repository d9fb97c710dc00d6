package server

import "testing"

func TestQueryFollowsTheWritesOfATransaction(t *testing.T) {
	s := newTestServer(t)
	c := s.dial()
	const queued = "+QUEUED\r\n"
	c.roundTrip("MULTI\r\nFT.CREATE idx PREFIX 1 doc: SCHEMA c TAG\r\nHSET doc:1 c red\r\n"+findRed+"HLEN doc:1\r\nFT.SEARCH none *\r\nEXEC\r\n",
		"+OK\r\n"+queued+queued+queued+queued+queued+"*5\r\n+OK\r\n:1\r\n"+foundOne+":1\r\n-none: no such index\r\n")
	c.roundTrip("MULTI\r\nDEL doc:1\r\n"+findRed+"EXEC\r\nHSET doc:1 c red\r\n", "+OK\r\n"+queued+queued+"*2\r\n:1\r\n"+foundNone+":1\r\n")
	c.roundTrip("WATCH w\r\nSET w 1\r\nMULTI\r\nDEL doc:1\r\n"+findRed+"EXEC\r\n"+findRed, "+OK\r\n+OK\r\n+OK\r\n"+queued+queued+"*-1\r\n"+foundOne)

	c.roundTrip("ACL SETUSER some on nopass +@all ~doc:1*\r\nAUTH some x\r\nMULTI\r\nDEL doc:1\r\n"+findRed+"EXEC\r\n",
		"+OK\r\n+OK\r\n+OK\r\n"+queued+queued+"*2\r\n:1\r\n-NOPERM User does not have the required permissions to query the index\r\n")
}
