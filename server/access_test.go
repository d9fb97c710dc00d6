package server

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// dumpOfTen is Redis's DUMP payload of the string "10", quoted for an inline command.
const dumpOfTen = `"\x00\xc0\n\n\x00n\x9fWE\x0e\xaec\xbb"`

// Each command runs 100 s after the keys were written, and 10 s before OBJECT IDLETIME k.
func TestIdleTime(t *testing.T) {
	for _, policy := range []string{"noeviction", "allkeys-lru"} {
		t.Run(policy, simulated(func(t *testing.T) {
			c := newTestServer(t).dial()
			c.roundTrip("CONFIG SET maxmemory-policy "+policy+"\r\n", "+OK\r\n")
			for _, tt := range []struct {
				commands string
				want     int
			}{
				{"GET k", 10},
				{"SET k 2", 10},
				{"SET k 2 NX", 10},
				{"INCR k", 10},
				{"INCRBY k 0", 10},
				{"INCRBYFLOAT k 0", 10},
				{"HSET k wrong type", 10},
				{"RAFT.FENCE HSET k wrong type", 10},
				{"MULTI;HSET k wrong type;EXEC", 10},
				{"CLIENT NO-TOUCH ON;HSET k wrong type;CLIENT NO-TOUCH OFF", 110},
				{"TOUCH k", 10},
				{"TTL k;TYPE k;EXISTS k;OBJECT ENCODING k;MEMORY USAGE k", 110},
				{`EVAL "return redis.call('GET','k')" 0`, 10},
				{`EVAL_RO "return redis.call('GET','k')" 0`, 10},
				{`EVAL "return redis.call('TTL','k')" 0`, 110},
				{`SELECT 1;EVAL "redis.call('SELECT',0) return redis.call('GET','k')" 0;SELECT 0`, 10},
				{"SORT names BY *", 10},
				{"SORT_RO names BY nosort GET *", 10},
				{"SORT names BY * STORE sorted", 10},
				{`CLIENT NO-TOUCH ON;GET k;EVAL "return redis.call('GET','k')" 0;CLIENT NO-TOUCH OFF`, 110},
				{"CLIENT NO-TOUCH ON;TOUCH k;CLIENT NO-TOUCH OFF", 10},
				{"SWAPDB 0 1;SWAPDB 0 1", 10},
				{"RESTORE k 0 " + dumpOfTen + " REPLACE", 10},
				{"RESTORE k 0 " + dumpOfTen + " REPLACE FREQ 9", 10},
				{"RESTORE k 0 " + dumpOfTen + " REPLACE IDLETIME 100000", 100010},
				{"RESTORE k 0 " + dumpOfTen + " REPLACE IDLETIME 9223372036854775807", 400*24*3600 + 10},
				{"RESTORE k 0 " + dumpOfTen + " REPLACE IDLETIME 1000;GET k", 10},
				{"RESTORE k 0 " + dumpOfTen + " REPLACE IDLETIME 1000;SET k 2", 10},
			} {
				c.roundTrip("FLUSHALL\r\nSET k 1\r\nRPUSH names k\r\n", "+OK\r\n+OK\r\n:1\r\n")
				time.Sleep(100 * time.Second)
				c.send(strings.ReplaceAll(tt.commands, ";", "\r\n") + "\r\nECHO end\r\n")
				c.readUntil("end\r\n")
				time.Sleep(10 * time.Second)
				t.Log(tt.commands)
				c.roundTrip("OBJECT IDLETIME k\r\nTOUCH k\r\n", fmt.Sprintf(":%d\r\n:1\r\n", tt.want)) // the later TOUCH must not count
			}
		}))
	}
}

func TestRestoreFrequency(t *testing.T) { simulate(t, testRestoreFrequency) }

func testRestoreFrequency(t *testing.T) {
	c := newTestServer(t).dial()
	c.roundTrip("CONFIG SET maxmemory-policy allkeys-lfu\r\n", "+OK\r\n")
	for _, freq := range []int{0, 100, 255} {
		c.roundTrip(fmt.Sprintf("RESTORE k 0 %s REPLACE FREQ %d\r\nOBJECT FREQ k\r\n", dumpOfTen, freq), fmt.Sprintf("+OK\r\n:%d\r\n", freq))
	}
}

// django-cacheops keeps its invalidation sets in keys that its scripts do not declare.
func TestEvictionKeepsKeysThatScriptsUse(t *testing.T) {
	for _, policy := range []string{"allkeys-lru", "allkeys-lfu"} {
		t.Run(policy, simulated(func(t *testing.T) {
			c := newTestServer(t).dial()
			c.roundTrip("CONFIG SET maxmemory 100kb maxmemory-policy "+policy+"\r\n", "+OK\r\n")
			c.roundTrip("SET read 1\r\n", "+OK\r\n")
			for i := range 500 {
				c.roundTrip(`EVAL "return redis.call('INCR','written')" 0`+"\r\n", fmt.Sprintf(":%d\r\n", i+1))
				c.roundTrip(`EVAL_RO "return redis.call('STRLEN','read')" 0`+"\r\n", ":1\r\n")
				c.roundTrip(fmt.Sprintf("SETRANGE row:%d 999 x\r\n", i), ":1000\r\n")
				time.Sleep(20 * time.Millisecond)
			}
		}))
	}
}
