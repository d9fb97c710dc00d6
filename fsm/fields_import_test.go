package fsm

import (
	"fmt"
	"testing"
)

// A replica may apply these commands after their deadline, which the master may since have
// extended.
func TestFieldsSetWithAPastTimeStayForAReplica(t *testing.T) {
	r := newRig(t)
	r.do("RAFT.IMPORT OPEN i me REPLICA")
	past := fmt.Sprint(" PXAT ", start-10)
	r.step(1, "HSETEX h"+past+" FIELDS 1 a 1", "HSET h b 2", "HGETEX h"+past+" FIELDS 1 b", "HSETEX h KEEPTTL FIELDS 1 b 3")
	r.want("for clients", r.reads("HLEN h"), ":0")
	r.step(2, "HPERSIST h FIELDS 2 a b")
	r.want("prolonged", r.reads("HMGET h a b"), "*2 $1 1 $1 3")
}
