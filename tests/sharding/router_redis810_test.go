//go:build integration

package sharding

import "testing"

// Only the client's node knows its fieldsets, whichever group has the key.
func testRoutedCommandsOfRedis810(t *testing.T, r *routed) {
	c, other := dialPlain(t, r.Home.Nodes[0]), dialPlain(t, r.Groups["g2"].Nodes[0])
	c.do("HIMPORT PREPARE u a b; HIMPORT SET {g2}h u 1 2; HIMPORT SET {home}h u 3 4; HGET {g2}h b; HGET {home}h a", "OK; OK; OK; 2; 3")
	c.do("MULTI; HIMPORT PREPARE u c; HIMPORT SET {g2}h u 5; EXEC; HGET {g2}h c; HLEN {g2}h", "OK; QUEUED; QUEUED; …; 5; 1")
	c.do("RAFT.FENCE HIMPORT SET {g2}h u 6; HGET {g2}h c", "…; 6")

	c.do("SADD {g2}a 1 2; SADD {g2}b 2 3; SUNIONCARD 2 {g2}a {g2}b; SDIFFCARD 2 {g2}a {g2}b", "2; 2; 3; 1")
	c.send("SINTERCARD 2 {g2}a {home}a")
	crossSlot := c.next()
	for _, line := range []string{"SUNIONCARD 2 {g2}a {home}a", "SDIFFCARD 2 {g2}a {home}a", "LMOVEM {g2}q {home}q LEFT LEFT"} {
		c.do(line, crossSlot)
	}

	c.do("RPUSH {g2}q 1; BLMOVEM {g2}q {g2}done LEFT RIGHT 0 EXACTLY 2 BULK; LLEN {g2}done", "1")
	other.do("RPUSH {g2}q 2", "2")
	c.expect("…; 2")
}
