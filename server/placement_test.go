package server

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/session"
	"github.com/raftkv/raftkv/tests/support/respclient"
	"github.com/raftkv/raftkv/tests/support/tier"
)

// This file checks where each command runs against a recorded table. It observes only the replies and the calls that a
// server makes to its cluster, so the table does not depend on how the server decides.

const placementFile = "testdata/placement.txt"

var updatePlacement = flag.Bool("update-placement", false, "record "+placementFile+" again")

const placementHeader = `# Where each command runs. To record it again: go test ./server -run TestPlacement -update-placement
#
# "==" lists commands that are placed alike. "@" lists situations as cluster/keys, with /multi inside a transaction.
# The keys are in the group's own slot, in another slot (which moves to g2 in the clusters that have it), or in both.
# Each row names kinds of clients, and shows what they cause on a leader | on a follower | without a leader.
`

// A placementCluster is a state of the cluster, as the home group has it.
type placementCluster struct {
	name      string
	crossSlot int64
	steps     []shard.Op // of the move of the upper half of the slots to g2
	replaying bool       // the node has not caught up since its start
}

var wholeMove = []shard.Op{shard.Open, shard.Freeze, shard.Give, shard.Done}

var placementClusters = []placementCluster{
	{name: "single", crossSlot: system.CrossSlotAllow},
	{name: "count", crossSlot: system.CrossSlotCount},
	{name: "refuse", crossSlot: system.CrossSlotRefuse},
	{name: "split", crossSlot: system.CrossSlotSplit},
	{name: "single-replaying", crossSlot: system.CrossSlotAllow, replaying: true},
	{name: "frozen", crossSlot: system.CrossSlotRefuse, steps: wholeMove[:2]},
	{name: "given", crossSlot: system.CrossSlotRefuse, steps: wholeMove[:3]},
	{name: "groups", crossSlot: system.CrossSlotRefuse, steps: wholeMove},
	{name: "groups-split", crossSlot: system.CrossSlotSplit, steps: wholeMove},
	{name: "groups-replaying", crossSlot: system.CrossSlotRefuse, steps: wholeMove, replaying: true},
}

var placementClients = []struct {
	name  string
	port  session.Port
	hello string
}{
	{name: "cluster"},
	{name: "readonly", hello: "READONLY\r\n"},
	{name: "local", hello: "RAFT.LEVEL LOCAL\r\n"},
	{name: "routing", port: session.Port{Routes: true}},
	{name: "redirect", port: session.Port{Mode: session.Standalone}, hello: "CLIENT CAPA redirect\r\n"},
	{name: "plain", port: session.Port{Mode: session.Standalone}},
}

var placementLeaders = []system.Member{node1, node2, {}}

// placementCalls are the calls that the declared syntax does not yield. K stands for a key, and N for a new name.
var placementCalls = []string{
	"EVAL return 1 K", "EVAL return 2 K K", "EVAL_RO return 1 K", "EVALSHA N 1 K", "EVALSHA_RO N 1 K", "FCALL N 1 K",
	"XREAD BLOCK 1 STREAMS K 0", "SORT K BY N*", "SORT K STORE K",
	"RAFT.ONCE 1 1 SET K v", "RAFT.ONCE 1 1 MSET K v K v", "RAFT.ONCE 1 1 FLUSHALL", "RAFT.ONCE 1 1 DBSIZE",
	"RAFT.ONCE 1 1 RANDOMKEY", "RAFT.ONCE 1 1 FUNCTION FLUSH", "RAFT.ONCE 1 1 TS.QUERYINDEX a=b", "RAFT.ONCE 1 1 EVALSHA N 1 K",
	"RAFT.READ LOCAL GET K", "WATCH K K", "PUBLISH K m", "SPUBLISH K m", "SSUBSCRIBE K K", "INFO keyspace",
	"FT.SEARCH N *", "FT.INFO N",
}

// A situation is one row of the table, apart from the client and the node's role.
type situation struct {
	cluster, keys string
	multi         bool
}

func (s situation) String() string {
	if s.multi {
		return s.cluster + "/" + s.keys + "/multi"
	}
	return s.cluster + "/" + s.keys
}

func situationsOf(call string) (list []situation) {
	keyCount := len(slices.DeleteFunc(strings.Fields(call), func(arg string) bool { return arg != "K" }))
	for _, c := range placementClusters {
		for _, keys := range [][]string{{"none"}, {"own", "other"}, {"own", "other", "both"}}[min(keyCount, 2)] {
			list = append(list, situation{c.name, keys, false}, situation{c.name, keys, true})
		}
	}
	return list
}

// TestPlacement runs each command in a sample of the situations, or in all of them in the nightly tier.
func TestPlacement(t *testing.T) {
	checkPlacement(t, func(i int, all []situation) []situation {
		return tier.Sample(13, slices.Concat(all[i%len(all):], all[:i%len(all)]))
	})
}

// checkPlacement compares the commands with the table. choose selects the situations for the ith command of a class.
func checkPlacement(t *testing.T, choose func(i int, all []situation) []situation) {
	t.Parallel()
	rigs := make(map[string]*placementRig)
	for _, c := range placementClusters {
		rigs[c.name] = newPlacementRig(t, c)
	}
	calls := declaredCalls(rigs["single"].shared.Machine.Specs())
	if *updatePlacement {
		recordPlacement(t, rigs, calls)
	}
	file, err := os.ReadFile(placementFile)
	if err != nil {
		t.Fatal(err)
	}
	for _, class := range strings.Split(string(file), "\n== ")[1:] {
		heading, table, _ := strings.Cut(class, "\n@ ")
		names := strings.Split(strings.Join(strings.Fields(heading), " "), ", ")
		want := parsePlacement("@ " + table)
		for i, name := range names {
			call := calls[name]
			if delete(calls, name); call == "" {
				t.Errorf("%s is in the table, but not declared", name)
				continue
			}
			for _, s := range choose(i, situationsOf(call)) {
				if got := rigs[s.cluster].place(call, s); got != want[s.String()] {
					t.Errorf("%s in %v: got\n%swant\n%s", call, s, got, want[s.String()])
				}
			}
		}
	}
	for name := range calls {
		t.Errorf("%s is missing from %s", name, placementFile)
	}
}

// parsePlacement returns the rows of a class by situation.
func parsePlacement(table string) map[string]string {
	rows := make(map[string]string)
	for _, block := range strings.Split("\n"+table, "\n@ ")[1:] {
		situations, text, _ := strings.Cut(block, "\n    ")
		for _, s := range strings.Fields(situations) {
			rows[s] = "    " + strings.TrimSpace(text) + "\n"
		}
	}
	return rows
}

func recordPlacement(t *testing.T, rigs map[string]*placementRig, calls map[string]string) {
	var classes alike
	for _, name := range slices.Sorted(maps.Keys(calls)) {
		var rows alike
		for _, s := range situationsOf(calls[name]) {
			rows.add(s.String(), rigs[s.cluster].place(calls[name], s))
		}
		classes.add(name, rows.format(func(names []string, text string) string { return wrapWords("@", " ", names) + text }))
	}
	file := classes.format(func(names []string, text string) string { return "\n" + wrapWords("==", ", ", names) + text })
	if err := os.WriteFile(placementFile, []byte(placementHeader+file), 0o644); err != nil {
		t.Fatal(err)
	}
}

// alike groups names by their texts, in the order of first appearance.
type alike struct {
	texts []string
	names [][]string
}

func (a *alike) add(name, text string) {
	if i := slices.Index(a.texts, text); i >= 0 {
		a.names[i] = append(a.names[i], name)
	} else {
		a.texts, a.names = append(a.texts, text), append(a.names, []string{name})
	}
}

func (a *alike) format(group func(names []string, text string) string) (all string) {
	for i, text := range a.texts {
		all += group(a.names[i], text)
	}
	return all
}

func wrapWords(mark, separator string, words []string) string {
	text, width := mark+" "+words[0], len(words[0])
	for _, word := range words[1:] {
		if width += len(separator) + len(word); width > 115 {
			text, width = text+strings.TrimSpace(separator)+"\n  "+word, len(word)
		} else {
			text += separator + word
		}
	}
	return text + "\n"
}

// declaredCalls returns a call of every data command, and placementCalls, by their names in the table.
func declaredCalls(decls []spec.Command) map[string]string {
	calls := make(map[string]string)
	for _, call := range placementCalls {
		calls[call] = call
	}
	for i := range decls {
		c := &decls[i]
		maps.Copy(calls, declaredSubcalls(c.Subcommands))
		if len(c.Subcommands) == 0 && c.Words == 0 {
			calls[c.FullName()] = c.Name + requiredWords(c.Arguments())
		}
	}
	calls["scan"] += " COUNT 1000000" // so that the groups it reaches do not depend on the keys of earlier calls
	return calls
}

func declaredSubcalls(subs []spec.Command) map[string]string {
	calls := make(map[string]string)
	for i := range subs {
		calls[subs[i].FullName()] = subs[i].Container + " " + subs[i].Name + requiredWords(subs[i].Arguments())
	}
	return calls
}

// requiredWords returns the required arguments, with two of each that may repeat.
func requiredWords(args []spec.Argument) (words string) {
	for i, a := range args {
		if a.Optional {
			continue
		}
		if a.Token != "" {
			words += " " + a.Token
		}
		var value string
		switch {
		case a.Type == spec.PureToken:
		case a.Type == spec.Block:
			value = requiredWords(a.Arguments)
		case a.Type == spec.OneOf:
			value = requiredWords(a.Arguments[:1])
		case a.Type == spec.Key:
			value = " K"
		case strings.HasPrefix(a.Name, "num") && i+1 < len(args) && args[i+1].Optional:
			value = " 0"
		case strings.HasPrefix(a.Name, "num"):
			value = " 2"
		case a.Name == "index" && a.Type != spec.Integer:
			value = " N"
		default:
			value = " 1"
		}
		if words += value; a.Multiple {
			words += value
		}
	}
	return words
}

// A placementRig is a node of the home group, and a node of g2 that it routes to.
type placementRig struct {
	*testServer
	cluster  placementCluster
	shards   *shard.State // at the start
	log      *effectLog
	names    int              // the keys and names used so far
	observer *session.Session // see countedCalls
}

// effectLog collects the calls that a server makes to its cluster.
type effectLog struct {
	mu      sync.Mutex
	effects map[string]bool
}

func (l *effectLog) add(effect string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.effects[effect] = true
}

func (l *effectLog) take() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	defer clear(l.effects)
	return slices.Sorted(maps.Keys(l.effects))
}

func newPlacementRig(t *testing.T, c placementCluster) *placementRig {
	tunnels := new(pipeTunnels)
	t.Cleanup(tunnels.close)
	other := &placementRig{log: &effectLog{effects: map[string]bool{}}}
	other.start(t, placementCluster{crossSlot: system.CrossSlotRefuse, steps: wholeMove}, shard.Range{Last: 8191}, tunnels)
	r := &placementRig{log: &effectLog{effects: map[string]bool{}}}
	r.start(t, c, shard.Range{First: 8192, Last: 16383}, dialOnly{tunnels})
	return r
}

// start runs a server without background tasks, so that only commands cause effects. It moves the given slots away.
func (r *placementRig) start(t *testing.T, c placementCluster, slots shard.Range, tunnels api.Tunnels) {
	o := Options{NodeID: "node1", Logger: slog.New(slog.DiscardHandler), Groups: loggedGroups{log: r.log}, Tunnels: tunnels, LeaderWait: time.Minute}
	if len(c.steps) > 0 && len(c.steps) < len(wholeMove) {
		o.LeaderWait = time.Microsecond // the move never ends
	}
	f := newFake(t)
	f.own = New(o, loggedCluster{f, r.log}, f.machine)
	r.testServer = &testServer{Server: f.own, fake: f, t: t}
	t.Cleanup(func() { _ = f.own.Shutdown(context.Background()) })
	r.shared.Started = r.shared.Started.Add(-time.Hour) // so that connections do not wait for the replay
	r.serveRouters()
	r.commit(system.ClusterInit("test"), system.ClusterVersion(feature.Newest), system.SettingsSet(system.Value{Name: system.CrossSlot, N: c.crossSlot}))
	if len(c.steps) > 0 {
		step := shard.Step{Op: shard.Configure, Map: shard.Initial("test").Map}
		step.Map.Revision = 1
		step.Map.Put(shard.Group{Name: "g2", ID: "other"})
		step.Map.Peers = []shard.Peer{{Name: "g2", ID: "other", Term: 1, Leader: "node1", Nodes: []shard.Node{{ID: "node1", RESP: "127.0.0.1:7002"}}}}
		r.commit(step.Command())
	}
	for _, op := range c.steps {
		step := shard.Step{Op: op, Move: shard.Move{ID: 1, Slots: slots, Target: "g2"}}
		r.commit(step.Command())
	}
	if r.shared.Users.MarkEstablished(); !c.replaying {
		r.shared.Users.MarkCaughtUp()
	}
	r.cluster, r.shards = c, r.fake.machine.Shards()
}

// place returns the rows of a call in one situation.
func (r *placementRig) place(call string, s situation) string {
	var rows alike
	for _, client := range placementClients {
		var cells []string
		for _, leader := range placementLeaders {
			if r.fake.machine.Shards() != r.shards || r.shared.Users.CaughtUp() == r.cluster.replaying { // as after a flush
				*r = *newPlacementRig(r.t, r.cluster)
			}
			r.fake.set(func(f *fake) { f.leader, f.self, f.sizes = leader, leader == node1, nil })
			cells = append(cells, r.run(client.port, client.hello, r.encode(call, s.keys), s.multi))
		}
		rows.add(client.name, strings.Join(cells, " | "))
	}
	return rows.format(func(names []string, text string) string {
		if len(names) == len(placementClients) {
			names = []string{"all"}
		}
		return "    " + strings.Join(names, " ") + ": " + text + "\n"
	})
}

// encode gives a call new keys and names, so that no call depends on an earlier one.
func (r *placementRig) encode(call, keys string) string {
	args, tag := strings.Fields(call), map[string]string{"own": "b", "other": "a", "both": "b"}[keys]
	for i, arg := range args {
		if r.names++; arg == "K" {
			args[i] = fmt.Sprintf("{%s}%d", tag, r.names)
			if keys == "both" {
				tag = "a"
			}
		} else if arg == "N" {
			args[i] = fmt.Sprintf("%040d", r.names)
		}
	}
	return respclient.Encode(args...)
}

// run sends a command on a new connection, and describes its effects.
func (r *placementRig) run(port session.Port, hello, command string, multi bool) string {
	here, there := net.Pipe()
	ended := r.serveConn(port, there)
	c := respclient.New(here, waitLimit(r.t))
	if hello != "" {
		if err := c.RoundTrip(hello, "+OK\r\n"); err != nil {
			r.t.Fatal(err)
		}
	}
	replies := 1
	if multi {
		command, replies = "MULTI\r\n"+command+"EXEC\r\n", 3
	}
	r.log.take()
	routed, counted := r.shared.Router.Stats(), r.countedCalls()
	var refusals []string
	_ = c.Send(command) // the first Receive fails too
	for range replies {
		reply, err := c.Receive()
		if err != nil {
			refusals = append(refusals, "closed")
			break
		}
		refusals = append(refusals, placementRefusal(reply)...)
	}
	here.Close()
	<-ended
	effects := r.log.take()
	if now := r.shared.Router.Stats(); now.Split > routed.Split {
		effects = append(effects, "split")
	} else if now.Routed > routed.Routed {
		effects = append(effects, "route")
	}
	if r.countedCalls() > counted {
		effects = append(effects, "count")
	}
	if effects = append(effects, slices.Compact(refusals)...); len(effects) == 0 {
		return "-"
	}
	return strings.Join(effects, " ")
}

// countedCalls returns the sum of the counts of "cross-slot count", which every session reports.
func (r *placementRig) countedCalls() (n int64) {
	if r.observer == nil {
		r.dialPipe()
		r.observer = slices.MaxFunc(r.shared.Clients.All(), func(a, b *session.Session) int { return cmp.Compare(a.ID(), b.ID()) })
	}
	for _, calls := range r.observer.CrossSlotCalls() {
		n += calls
	}
	return n
}

// placementRefusal names the error of a reply, if it depends on where the command may run.
func placementRefusal(reply resp.Value) []string {
	if reply.Err() == nil {
		return nil
	}
	text := reply.Err().Error()
	switch code, _, _ := strings.Cut(text, " "); {
	case code == "MOVED" && strings.HasSuffix(text, ":7002"):
		return []string{"MOVED-g2"}
	case slices.Contains([]string{"MOVED", "REDIRECT", "CROSSSLOT", "CLUSTERDOWN", "TRYAGAIN", "UNKNOWN"}, code):
		return []string{code}
	case strings.Contains(text, "several groups"), strings.Contains(text, "multi sharded"), strings.Contains(strings.ToLower(text), "cluster mode"):
		return []string{"ERR-groups"}
	}
	return nil
}

// loggedCluster is a fake that logs how it is used.
type loggedCluster struct {
	*fake
	log *effectLog
}

func (c loggedCluster) Submit(ps []api.Proposal) {
	c.log.add(map[bool]string{false: "propose", true: "forward"}[ps[0].Forward])
	c.fake.Submit(ps)
}

func (c loggedCluster) Wait(p api.Proposal) (cancel func()) {
	c.log.add(map[bool]string{false: "block", true: "forward-block"}[p.Forward])
	go p.Done([]byte("*-1\r\n"), nil)
	return func() {}
}

func (c loggedCluster) Forward(context.Context, api.Caller, [][]byte) ([]byte, error) {
	c.log.add("call-leader")
	return []byte("+OK\r\n"), nil
}

func (c loggedCluster) ReadBarrier(ctx context.Context) (int64, error) {
	c.log.add("leader-barrier")
	return c.fake.ReadBarrier(ctx)
}

func (c loggedCluster) FollowerBarrier(ctx context.Context) (int64, error) {
	c.log.add("barrier")
	return c.fake.FollowerBarrier(ctx)
}

func (c loggedCluster) Freshness(renew time.Duration) (api.Freshness, error) {
	c.log.add("stale-read")
	return c.fake.Freshness(renew)
}

func (c loggedCluster) Publish(context.Context, []api.Message) error {
	c.log.add("publish")
	return nil
}

// loggedGroups logs and refuses the calls to the leaders of groups.
type loggedGroups struct {
	api.Groups
	log *effectLog
}

func (loggedGroups) Handle(string, api.GroupHandler)                 {}
func (loggedGroups) OnResources(func(context.Context) api.Resources) {}
func (loggedGroups) Down(context.Context) []string                   { return nil }
func (loggedGroups) Stats() api.MoveStats                            { return api.MoveStats{} }

func (g loggedGroups) HoldMoves(kind api.HoldKind) {
	g.log.add(map[api.HoldKind]string{api.ScanHold: "hold-scan", api.CountHold: "hold-count"}[kind])
}

func (g loggedGroups) Call(_ context.Context, _, topic string, _ []byte) ([]byte, error) {
	g.log.add("ask-" + topic)
	return nil, &api.RefusedError{Reason: "refused"}
}

func (g loggedGroups) CallWrite(ctx context.Context, group, topic string, request []byte) ([]byte, error) {
	return g.Call(ctx, group, topic, request)
}

// pipeTunnels connects every tunnel to the server that has called Handle.
type pipeTunnels struct {
	serve func(net.Conn)
	work  sync.WaitGroup

	mu     sync.Mutex
	closed bool // a router may still be dialing in the background
}

// close waits for the tunnels to end.
func (p *pipeTunnels) close() {
	p.mu.Lock()
	p.closed = true
	p.mu.Unlock()
	p.work.Wait()
}

func (p *pipeTunnels) Handle(serve func(net.Conn)) { p.serve = serve }

func (p *pipeTunnels) Dial(context.Context, string, shard.Node) (net.Conn, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return nil, net.ErrClosed
	}
	here, there := net.Pipe()
	p.work.Go(func() { p.serve(there) })
	return here, nil
}

type dialOnly struct{ *pipeTunnels }

func (dialOnly) Handle(func(net.Conn)) {}
