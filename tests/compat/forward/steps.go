package forward

import (
	"fmt"
	"slices"
	"strings"
)

// A choice is something that a round can do next, with its relative frequency.
type choice struct {
	weight int
	run    func(*round)
}

var forwardedSteps = []choice{
	{300, (*round).pipeline}, {80, (*round).transaction}, {30, (*round).watch}, {100, (*round).subscription},
	{100, (*round).publish}, {120, (*round).report}, {30, (*round).describe}, {40, (*round).configure},
	{30, (*round).block}, {20, (*round).track}, {20, (*round).restrict}, {10, (*round).monitor},
	{20, (*round).kill}, {20, (*round).reconnect}, {5, (*round).pause}, {4, (*round).transfer},
}

func (r *round) step() {
	steps, total := forwardedSteps, 0
	if r.cluster.routed {
		steps = routedSteps
	}
	for _, s := range steps {
		total += s.weight
	}
	n := r.IntN(total)
	for _, s := range steps {
		if n -= s.weight; n < 0 {
			s.run(r)
			return
		}
	}
}

func (r *round) observer() *client { return r.clients[r.IntN(numNodes)] }

func (r *round) anyClient() *client { return r.clients[numNodes+r.IntN(numClients-numNodes)] }

// sender returns a client that can send any command.
func (r *round) sender() *client {
	for {
		if c := r.clients[r.IntN(numClients)]; !c.restricted() {
			return c
		}
	}
}

// fresh returns a newly connected client that is none of the given ones.
func (r *round) fresh(except ...*client) *client {
	for {
		if c := r.anyClient(); !slices.Contains(except, c) {
			r.quit(c)
			return c
		}
	}
}

func (r *round) pipeline() { r.do(r.sender(), r.commands(dataCommands, 1+r.IntN(1+r.IntN(400)))...) }

func (r *round) transaction() {
	body := r.commands(dataCommands, r.IntN(8))
	if r.IntN(3) == 0 {
		body = append(body, r.commands(queuedCommands, 1+r.IntN(2))...)
		r.Shuffle(len(body), func(i, j int) { body[i], body[j] = body[j], body[i] })
	}
	r.do(r.sender(), slices.Concat([]string{"MULTI"}, body, []string{r.pick("EXEC", "EXEC", "EXEC", "DISCARD")})...)
}

func (r *round) watch() {
	c := r.sender()
	r.do(c, "MSET s0 1 s1 1", "WATCH s0 s1")
	r.report()
	r.do(r.observer(), r.expand(r.pick("SET $s $v", "GET $s", "APPEND $s $v")))
	r.do(c, "MULTI", r.expand("INCR $s"), "EXEC")
}

func (r *round) subscription() {
	c := r.anyClient()
	if n := len(c.subscriptions); n > 0 && r.IntN(5) < 3 {
		i := r.IntN(n)
		line := strings.Replace(c.subscriptions[i], "SUBSCRIBE", "UNSUBSCRIBE", 1)
		c.subscriptions = slices.Delete(c.subscriptions, i, i+1)
		r.do(c, line)
	} else {
		r.subscribe(c, r.expand(r.pick(subscribeCommands...)))
	}
	r.publish()
}

// subscribe first lets c's node catch up, because a subscription may also get messages that were
// published just before it.
func (r *round) subscribe(c *client, line string) {
	r.catchUp(c)
	if !slices.Contains(c.subscriptions, line) {
		c.subscriptions = append(c.subscriptions, line)
	}
	r.do(c, line)
}

func (r *round) publish() {
	if r.IntN(4) == 0 {
		r.do(r.sender(), r.expand(scriptPublish+" $c $v"))
		return
	}
	r.do(r.sender(), r.commands([]string{"PUBLISH $c $v", "PUBLISH $c $n", "SPUBLISH $c $v"}, 1+r.IntN(6))...)
}

func (r *round) report() {
	from := reportCommands
	if r.valkey && r.IntN(3) == 0 {
		from = valkeyReports
	}
	c, line := r.observer(), r.expand(r.pick(from...))
	if line == "INFO keyspace" { // it describes the node's replica
		r.catchUp(c)
	}
	r.do(c, line)
}

func (r *round) describe() {
	r.do(r.sender(), r.commands(connectionCommands, 1+r.IntN(3))...)
	r.report()
}

func (r *round) configure() {
	s := settings[r.IntN(len(settings))]
	r.do(r.sender(), "CONFIG SET "+s.name+" "+r.pick(s.values...))
	r.do(r.sender(), "CONFIG GET "+s.name)
}

// block blocks a client and ends the wait from another.
func (r *round) block() {
	c, key := r.fresh(), r.expand("queue$n")
	wait := r.pick("BLPOP "+key+" 0", "BLMOVE "+key+" moved LEFT LEFT 0", "BLMPOP 0 1 "+key+" RIGHT")
	r.send(c, wait)
	r.awaitLine(c, func(line string) bool { return strings.Contains(line, " flags=b") })
	r.do(r.observer(), r.pick("CLIENT LIST", "INFO clients"))
	switch by := r.observer(); r.IntN(4) {
	case 0:
		r.do(by, "CLIENT KILL ID {"+c.name+"}")
		r.awaitClose(c)
		r.open(c)
	case 1:
		r.do(by, "CLIENT UNBLOCK {"+c.name+"} "+r.pick("", "TIMEOUT", "ERROR"))
		r.receive(c, wait)
	default:
		r.do(by, "SELECT 0", "RPUSH "+key+" a")
		r.receive(c, wait)
	}
	r.do(r.observer(), "SELECT 0", "RPUSH "+key+" b", "LPOP "+key+" 5") // a wait that has ended must take nothing
}

// track redirects one client's invalidations to another.
func (r *round) track() {
	c := r.fresh()
	target, key := r.fresh(c), r.expand("cached$n")
	if target.proto == 2 {
		r.subscribe(target, "SUBSCRIBE __redis__:invalidate")
	}
	c.listens, target.listens = true, true
	r.do(c, "CLIENT TRACKING ON REDIRECT {"+target.name+"} "+r.pick("", "NOLOOP", "BCAST PREFIX "+key),
		"CLIENT GETREDIR", "CLIENT TRACKINGINFO", "GET "+key)
	r.do(r.observer(), r.pick("CLIENT LIST ID {"+c.name+"}", "INFO clients"))
	r.do(r.observer(), "SELECT 0", "SET "+key+" 1")
	r.settle()
	r.do(c, "CLIENT TRACKING OFF", "DEL "+key)
	r.do(target, "PING")
	c.listens, target.listens = false, false
}

// restrict logs a client in as a new user, and changes the user from other nodes.
func (r *round) restrict() {
	c := r.fresh()
	r.do(r.observer(), "ACL SETUSER ann reset on >secret +acl|whoami "+r.pick(userRules...))
	r.do(c, r.pick("PING", "AUTH ann wrong"), "AUTH ann secret", "ACL WHOAMI")
	for range 1 + r.IntN(3) {
		r.do(r.observer(), r.pick("ACL GETUSER ann", "ACL USERS", "ACL DRYRUN ann GET s0", "CLIENT LIST", "ACL LOG 128", "INFO stats"))
		r.do(c, r.commands(restrictedCommands, 1+r.IntN(4))...)
		r.settle()
		r.do(r.observer(), "ACL SETUSER ann "+r.pick(userRules...))
	}
	if r.IntN(2) == 0 {
		r.do(r.observer(), "CLIENT KILL USER ann")
	}
	r.do(r.observer(), "ACL DELUSER ann")
	r.do(r.observer(), "ACL GETUSER ann")
	r.awaitClose(c)
	r.awaitLine(c, isGone)
	r.open(c)
}

func (r *round) monitor() {
	c := r.fresh()
	r.do(c, "MONITOR")
	for _, o := range r.clients[:numNodes] { // a node may still be relaying earlier commands
		marker := r.expand("marker$n")
		r.do(o, "ECHO "+marker)
		for _, conn := range c.conns {
			if r.failure == nil {
				r.check(conn.skipThrough(`"` + marker + `"`))
			}
		}
	}
	c.listens = true
	for range 1 + r.IntN(4) {
		r.do(r.observer(), r.commands(monitoredCommands, 1+r.IntN(3))...)
		r.settle()
	}
	r.quit(c)
}

// kill checks that a client is gone from every report as soon as CLIENT KILL has replied.
func (r *round) kill() {
	c := r.anyClient()
	line := "CLIENT KILL ID {" + c.name + "}"
	r.do(r.observer(), line)
	r.do(r.observer(), r.expand(r.pick(line, "CLIENT LIST", "INFO clients", "PUBLISH $c $v", "PUBSUB NUMSUB $c")))
	r.awaitClose(c)
	r.open(c)
}

func (r *round) reconnect() { r.quit(r.anyClient()) }

// quit replaces c's connections. Neither server reports when it has finished with the old ones, so
// quit polls.
func (r *round) quit(c *client) {
	r.do(c, "QUIT")
	r.awaitClose(c)
	r.awaitLine(c, isGone)
	r.catchUp(c)
	r.open(c)
}

func isGone(line string) bool { return line == "" }

// pause checks that a write at one node waits for a pause that was begun and ended at others.
func (r *round) pause() {
	c, key := r.fresh(), r.expand("paused$n")
	r.do(r.observer(), "CLIENT PAUSE 60000 WRITE")
	r.send(c, "SET "+key+" 1")
	r.awaitLine(c, func(line string) bool { return strings.Contains(line, " flags=b") })
	r.do(r.observer(), "SELECT 0", "EXISTS "+key)
	r.do(r.observer(), "CLIENT UNPAUSE")
	r.receive(c, "SET "+key+" 1")
	r.do(c, "DEL "+key)
}

// transfer moves the leadership, which clients must not notice.
func (r *round) transfer() {
	c := r.observer()
	if r.oursOnly(c, fmt.Sprint("RAFT.TRANSFER node", 1+r.IntN(numNodes))).Err() == nil {
		r.result.Transfers++
	}
	r.do(c, "PING")
	r.publish()
}
