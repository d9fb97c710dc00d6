package forward

import (
	"fmt"
	"slices"
	"strings"

	"github.com/raftkv/raftkv/resp"
)

// This file has the steps for several groups. They avoid what describes only one group, such as CLIENT LIST and the
// count from PUBLISH.

var routedSteps = []choice{
	{300, (*round).routedPipeline}, {100, (*round).routedTransaction}, {50, (*round).routedWatch}, {30, (*round).routedBlock},
	{40, (*round).listKeys}, {3, (*round).flush}, {20, (*round).routedMessage}, {10, (*round).routedUser},
	{20, (*round).reconnect}, {10, (*round).move}, {2, (*round).routedTransfer},
}

// hashTags belong to different slots.
var hashTags = []string{"{a}", "{b}", "{d}", "{e}", "{f}"}

// splitCommands are split by slot.
var splitCommands = []string{
	"MGET $s $k $s $s $k", "MSET $s $v $s $v $s $v $k $v", "MSET $s $v $s", "DEL $k $k $k", "UNLINK $k $k $k", "EXISTS $k $k $k $k",
	"TOUCH $k $k $k",
}

// splits reports whether the keys of a template may be in different slots.
func splits(template string) bool {
	name, _, _ := strings.Cut(template, " ")
	return slices.ContainsFunc(splitCommands, func(command string) bool { return strings.HasPrefix(command, name+" ") })
}

// hashTag returns the suffix of the next key.
func (r *round) hashTag() string {
	if r.tag != "" || !r.cluster.routed {
		return r.tag
	}
	return r.pick(hashTags...)
}

// useOneSlot puts all keys into one slot until end is called.
func (r *round) useOneSlot() (end func()) {
	r.tag = r.pick(hashTags...)
	return func() { r.tag = "" }
}

var (
	// pipelinedCommands also change the state that a router passes on.
	pipelinedCommands = slices.Concat(dataCommands, splitCommands, []string{"SELECT 0", "SELECT 0", "SELECT 1"})
	// slotCommands are those that a transaction may contain.
	slotCommands = slices.DeleteFunc(slices.Concat(pipelinedCommands, []string{"CLIENT GETNAME", "PUBLISH none $v", "BLPOP $l 0"}),
		func(template string) bool { return template == "DBSIZE" })
)

func (r *round) routedPipeline() {
	r.do(r.sender(), r.commands(pipelinedCommands, 1+r.IntN(1+r.IntN(200)))...)
}

// routedTransaction sends a transaction between commands for any slots.
func (r *round) routedTransaction() {
	before, after := r.commands(pipelinedCommands, r.IntN(3)), r.commands(pipelinedCommands, r.IntN(3))
	defer r.useOneSlot()()
	end := []string{r.pick("EXEC", "EXEC", "EXEC", "DISCARD")}
	r.do(r.sender(), slices.Concat(before, []string{"MULTI"}, r.commands(slotCommands, r.IntN(8)), end, after)...)
}

func (r *round) routedWatch() {
	defer r.useOneSlot()()
	c := r.sender()
	r.do(c, strings.ReplaceAll("MSET s0# 1 s1# 1", "#", r.tag), strings.ReplaceAll("WATCH s0# s1#", "#", r.tag))
	r.do(r.observer(), r.expand(r.pick("SET $s $v", "GET $s", "APPEND $s $v")))
	r.do(c, "MULTI", r.expand(r.pick("INCR $s", "GET $s", "PING")), "EXEC")
}

// routedBlock blocks a client, and ends the wait from another.
func (r *round) routedBlock() {
	defer r.useOneSlot()()
	c, key := r.fresh(), r.expand("queue$n")+r.tag
	wait := r.pick("BLPOP "+key+" 0", "BRPOP none"+r.tag+" "+key+" 0", "BLMOVE "+key+" moved"+r.tag+" LEFT LEFT 0", "BLMPOP 0 1 "+key+" RIGHT")
	r.send(c, wait)
	r.awaitLine(c, func(line string) bool { return strings.Contains(line, " flags=b") })
	switch by := r.clients[c.node]; r.IntN(4) {
	case 0:
		r.do(by, "CLIENT KILL ID {"+c.name+"}")
		r.awaitClose(c)
		r.open(c)
	case 1:
		r.do(by, "CLIENT UNBLOCK {"+c.name+"} "+r.pick("", "TIMEOUT", "ERROR"))
		r.receive(c, wait)
	default:
		r.do(r.observer(), "SELECT 0", "RPUSH "+key+" a")
		r.receive(c, wait)
	}
	r.do(r.observer(), "SELECT 0", "RPUSH "+key+" b", "LPOP "+key+" 5") // a wait that has ended must take nothing
}

// listKeys compares KEYS and a whole SCAN, whose cursors and pages differ.
func (r *round) listKeys() {
	c, pattern := r.sender(), r.pick("*", "s*", "*{a}", "none")
	r.do(c, "KEYS "+pattern, "DBSIZE")
	options := fmt.Sprint(" MATCH ", pattern, " COUNT ", 1+r.IntN(40), r.pick("", " TYPE string"))
	var found [2]string
	for side, conn := range c.conns {
		var keys []string
		for cursor, more := "0", true; more && r.failure == nil; more = cursor != "0" {
			page, err := conn.do("SCAN " + cursor + options)
			if !r.check(err) || !r.check(page.Err()) {
				return
			}
			cursor = page.Elems[0].Text()
			for _, key := range page.Elems[1].Elems {
				keys = append(keys, key.Text())
			}
		}
		slices.Sort(keys)
		found[side] = strings.Join(slices.Compact(keys), " ")
	}
	r.compare("SCAN"+options, found)
}

func (r *round) flush() {
	r.do(r.sender(), r.expand("SET $s $v"), r.pick("FLUSHDB", "FLUSHALL", "FLUSHALL ASYNC"), "RANDOMKEY", r.expand("SET $s $v"), "RANDOMKEY")
}

// routedMessage sends one message of any kind to a new subscriber.
func (r *round) routedMessage() {
	c, by, name := r.fresh(), r.observer(), r.expand("topic$n")+r.hashTag()
	switch kind := r.pick("", "S", "notification"); kind {
	case "notification":
		r.do(by, "CONFIG SET notify-keyspace-events K$g")
		r.subscribe(c, "SUBSCRIBE __keyspace@0__:"+name)
		r.do(by, "SELECT 0", "SET "+name+" 1", "DEL "+name)
	default:
		r.subscribe(c, kind+"SUBSCRIBE "+name)
		r.send(by, "CLIENT REPLY SKIP", kind+"PUBLISH "+name+" 1")
		r.do(by, "PING")
	}
	r.settle()
	r.quit(c)
}

// routedUser checks a new user's permissions in all groups.
func (r *round) routedUser() {
	c := r.fresh()
	r.do(r.observer(), "ACL SETUSER ann reset on >secret +mget +mset "+r.pick(userRules...))
	r.do(c, "AUTH ann secret")
	for range 1 + r.IntN(3) {
		r.do(c, r.commands([]string{"GET $s", "SET $s $v", "LPUSH $l $v", "MGET $s $k", "MSET $s $v $k $v"}, 1+r.IntN(6))...)
		r.do(r.observer(), "ACL SETUSER ann "+r.pick(userRules...))
	}
	r.quit(c)
}

// move runs pipelines while a slot moves.
func (r *round) move() {
	slot := resp.Slot(r.pick(hashTags...))
	r.check(r.oursOnly(r.observer(), fmt.Sprint("RAFT.GROUP MOVE ", slot, " ", slot, " ", r.pick(groups[:]...))).Err())
	for range 4 {
		r.routedPipeline()
	}
	r.check(r.cluster.awaitBalanced()) // a move aborts the transactions that watch its keys
	r.result.Moves++
}

func (r *round) routedTransfer() {
	c := r.observer()
	if r.oursOnly(c, fmt.Sprint("RAFT.TRANSFER node", 1+c.node+numNodes*r.IntN(2))).Err() == nil {
		r.result.Transfers++
	}
}
