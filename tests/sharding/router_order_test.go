//go:build integration

package sharding

import (
	"crypto/sha1"
	"fmt"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/respclient"
)

// The groups run their parts of a pipeline at the same time. These tests cover what connects commands of different slots.
func testRouterOrdersWhatCrossesSlots(t *testing.T, r *routed) {
	home := r.Home.Nodes[0]
	pairs := [][2]string{{"{home}", "{g2}"}, {"{g2}", "{home}"}, {"{g2}", "{g3}"}}

	t.Run("EVALSHA finds the script of an earlier EVAL", func(t *testing.T) {
		c, n := dialPlain(t, home), 0
		for range 2 {
			for _, form := range [][2]string{
				{"EVAL TEXT 1 FIRSTk; EVALSHA SHA 1 SECONDk", "N; N"},
				{"EVAL_RO TEXT 1 FIRSTk; EVALSHA_RO SHA 1 SECONDk", "N; N"},
				{"MULTI; EVAL TEXT 1 FIRSTk; EXEC; MULTI; EVALSHA SHA 1 SECONDk; EXEC", "OK; QUEUED; [N]; OK; QUEUED; [N]"},
			} {
				for _, tags := range pairs {
					n++
					text := fmt.Sprintf("return(%d)", n)
					commands := strings.NewReplacer("TEXT", text, " SHA", fmt.Sprintf(" %x", sha1.Sum([]byte(text))), "FIRST", tags[0], "SECOND", tags[1])
					c.do(commands.Replace(form[0]), strings.ReplaceAll(form[1], "N", fmt.Sprint(n)))
				}
			}
		}
	})

	const publish = "redis.call('SET',KEYS[1],1)return(redis.call('Publish','news','m'))"
	const library = "#!lua name=lib\nredis.register_function('announce', function(KEYS) " + publish + " end)"
	admin := dialPlain(t, home)
	proc.Must(t, admin.Send(respclient.Encode("FUNCTION", "LOAD", library)+respclient.Encode("SCRIPT", "LOAD", publish)))
	admin.expect("lib")
	sha := admin.next()
	for name, form := range map[string][2]string{
		"transaction":           {"MULTI; SET @k 1; PUBLISH news m; EXEC", "OK; QUEUED; QUEUED; [OK…"},
		"EVAL":                  {"EVAL " + publish + " 1 @k", "…"},
		"EVALSHA":               {"EVALSHA " + sha + " 1 @k", "…"},
		"FCALL":                 {"FCALL announce 1 @k", "…"},
		"command as argument":   {"EVAL redis.call('SET',KEYS[1],1)return(redis.call(unpack(ARGV))) 1 @k publish news m", "…"},
		"script in transaction": {"MULTI; EVALSHA " + sha + " 1 @k; EXEC", "OK; QUEUED; […"},
	} {
		t.Run("the message of a "+name+" follows earlier writes", func(t *testing.T) {
			c, subscriber, reader := dialPlain(t, home), dialPlain(t, home), dialPlain(t, home)
			subscriber.do("SUBSCRIBE news", "[subscribe news 1]")
			for i := range 3 * len(pairs) {
				tags := pairs[i%len(pairs)]
				// The first script delays the write.
				c.send(fmt.Sprintf("EVAL for--[[]]i=1,2e5--[[]]do--[[]]end 1 %[1]sa; SET %[1]sa %[2]d; ", tags[0], i) + strings.ReplaceAll(form[0], "@k", tags[1]+"b"))
				subscriber.expect("[message news m]")
				reader.do("GET "+tags[0]+"a", fmt.Sprint(i))
				c.expect("nil; OK; " + form[1])
			}
		})
	}

	t.Run("the calls of a script that only other groups have share log entries", func(t *testing.T) {
		const text, pairs = "return(redis.call('INCR',KEYS[1]))", 200
		c, call := dialPlain(t, home), fmt.Sprintf("EVALSHA %x 1 ", sha1.Sum([]byte(text)))
		c.do("EVAL "+text+" 1 {g2}n; EVAL "+text+" 1 {g3}n", "1; 1")
		before := lastLogIndex(t, r.Groups["g2"].Nodes[0])
		c.send(strings.Repeat(call+"{g2}n; "+call+"{g3}n; ", pairs) + "PING")
		for i := range pairs {
			c.expect(fmt.Sprintf("%[1]d; %[1]d", i+2))
		}
		if got := lastLogIndex(t, r.Groups["g2"].Nodes[0]) - before; got > pairs/2 {
			t.Errorf("got %d log entries for %d calls, want at most half as many", got, pairs)
		}
	})
	for text, args := range map[string]string{publish + "--g3": "", "redis.call('SET',KEYS[1],2)return(redis.call(unpack(ARGV)))": " publish news m"} {
		t.Run("the message of a script that only other groups have follows earlier writes"+args, func(t *testing.T) {
			c, subscriber, reader := dialPlain(t, home), dialPlain(t, home), dialPlain(t, home)
			subscriber.do("SUBSCRIBE news", "[subscribe news 1]")
			c.do("EVAL "+text+" 1 {g3}b"+args, "…")
			subscriber.expect("[message news m]")
			for i := range 10 {
				c.send(fmt.Sprintf("EVAL for--[[]]i=1,2e5--[[]]do--[[]]end 1 {g2}a; SET {g2}a %d; EVALSHA %x 1 {g3}b%s", i, sha1.Sum([]byte(text)), args))
				subscriber.expect("[message news m]")
				reader.do("GET {g2}a", fmt.Sprint(i))
				c.expect("nil; OK; …")
			}
		})
	}

	const readsDeclared, readsOther = "redis.call('GET',KEYS[1])return(7)", "redis.call('GET','{g2}other')return(7)"
	for _, form := range [][2]string{
		{"EVAL SCRIPT 1 {g2}k", "7"},
		{"EVAL_RO SCRIPT 1 {g2}k", "7"},
		{"MULTI; EVAL SCRIPT 1 {g2}k; EXEC", "OK; QUEUED; [7]"},
		{"GET {g2}x; EVAL SCRIPT 1 {g2}k; EVAL return({err='OOPS'}) 1 {g2}y; SET {g2}z 1", "nil; 7; OOPS; OK"},
	} {
		t.Run("only the keys of a script are invalidated after "+form[0], func(t *testing.T) {
			writer := dialPlain(t, home)
			proc.Eventually(t, proc.Timeout, "exact invalidations", func() error { // on a busy machine, a late feed may flush the cache
				c := dialPlain(t, home)
				defer c.Close()
				c.doTracking("HELLO 3; CLIENT TRACKING ON", "[server…; OK")
				got := c.untilPong(strings.ReplaceAll(form[0], "SCRIPT", readsDeclared))
				writer.do("SET {g2}k 1", "OK")
				got += " | " + c.untilPong("") + " | " + c.untilPong(strings.ReplaceAll(form[0], "SCRIPT", readsOther))
				// The client's node learns of an undeclared key too late to track it.
				if want := form[1] + " | [invalidate [{g2}k]] | " + form[1] + "; [invalidate [{g2}other]]"; got != want {
					return fmt.Errorf("got %s, want %s", got, want)
				}
				return nil
			})
		})
	}
	t.Run("CLIENT CACHING in a transaction covers its script", func(t *testing.T) {
		c := dialPlain(t, home)
		c.doTracking("HELLO 3; CLIENT TRACKING ON OPTIN; MULTI; CLIENT CACHING YES; EVAL "+readsDeclared+" 1 {g2}k; EXEC",
			"[server…; OK; OK; QUEUED; QUEUED; [OK 7]")
		dialPlain(t, home).do("SET {g2}k 2", "OK")
		c.do("PING", "[invalidate…")
	})
	t.Run("a script that reads too many keys flushes the cache", func(t *testing.T) {
		c := dialPlain(t, home)
		c.doTracking("HELLO 3; CLIENT TRACKING ON; EVAL for--[[]]i=1,5000--[[]]do--[[]]redis.call('GET','{g2}'..i)end 1 {g2}k",
			"[server…; OK; nil")
		c.expect("[invalidate nil]")
	})
}

func lastLogIndex(t *testing.T, n *proc.Node) (index int) {
	t.Helper()
	_, rest, _ := strings.Cut(fmt.Sprint(n.MustDo("INFO", "raft")), "raft_last_log_index:")
	_, err := fmt.Sscan(rest, &index)
	proc.Must(t, err)
	return index
}

// untilPong sends the commands, if there are any, and returns their replies with the messages that have arrived by then.
func (c plain) untilPong(commands string) string {
	c.t.Helper()
	var got []string
	if commands != "" {
		c.send(commands)
		for range strings.SplitSeq(commands, "; ") {
			got = append(got, c.next())
		}
	}
	c.send("PING")
	for v := c.next(); v != "PONG"; v = c.next() {
		got = append(got, v)
	}
	return strings.Join(got, "; ")
}
