package pubsub

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/glob"
	"github.com/raftkv/raftkv/tests/support/tier"
)

// conn records pushed messages.
type conn struct {
	id       int64
	proto    int
	got      []string
	follows  int
	listener Client
}

func (c *conn) FollowReply()  { c.follows++ }
func (c *conn) Push(m []byte) { c.got = append(c.got, string(m)) }

// encoded returns a message in wire format.
func encoded(proto int, words ...string) string {
	var b strings.Builder
	fmt.Fprintf(&b, "%c%d\r\n", " *>"[proto-1], len(words))
	for _, w := range words {
		fmt.Fprintf(&b, "$%d\r\n%s\r\n", len(w), w)
	}
	return b.String()
}

// A gap in another group's messages drops the clients that get them, with all their subscriptions.
func TestDropRelayed(t *testing.T) {
	var table Table
	var plain, clusterClient, other Client
	for i, c := range []*Client{&plain, &clusterClient, &other} {
		c.Init(int64(i+1), new(conn))
		c.AllGroups.Store(c != &clusterClient)
		table.Subscribe(c, Channel, []byte("lost"), nil)
	}
	table.Subscribe(&plain, Shard, []byte("lost"), nil)
	table.Subscribe(&clusterClient, Shard, []byte("lost"), nil)
	if ids := table.DropRelayed(Shard, []byte("lost")); !slices.Equal(ids, []int64{1}) || plain.Subscribed() || table.Clients() != 2 {
		t.Errorf("dropped the clients %v and kept %d, want only the first dropped", ids, table.Clients())
	}
}

// Random operations on a Table agree with a simple list model.
func TestTableAgreesWithAList(t *testing.T) {
	type pair struct {
		client int
		kind   Kind
		name   string
	}
	names := []string{"", "a", "b", "ab", "*", "a*", "*b", "?", "[a-b]", "[^a]", `\*`, "a?", "**", "[", "a[b"}
	for seed := range tier.Size[uint64](20, 60) {
		rnd := rand.New(rand.NewPCG(seed, 0))
		var table Table
		var list []pair
		clients := make([]*conn, 5)
		for i := range clients {
			c := &conn{id: int64(i + 1), proto: 2 + i%2}
			c.listener.Init(c.id, c)
			c.listener.Proto.Store(int32(c.proto))
			clients[i] = c
		}
		for step := range 400 {
			i, kind, name := rnd.IntN(len(clients)), Kind(rnd.IntN(int(numKinds))), names[rnd.IntN(len(names))]
			c, one := clients[i], pair{i, kind, name}
			switch rnd.IntN(8) {
			case 0, 1, 2:
				table.Subscribe(&c.listener, kind, []byte(name), nil)
				if !slices.Contains(list, one) {
					list = append(list, one)
				}
			case 3, 4:
				table.Unsubscribe(&c.listener, kind, []byte(name))
				list = slices.DeleteFunc(list, func(p pair) bool { return p == one })
			case 5:
				if rnd.IntN(10) == 0 {
					table.Leave(&c.listener)
					list = slices.DeleteFunc(list, func(p pair) bool { return p.client == i })
				}
			default:
				by := rnd.Int64N(int64(len(clients) + 1))
				want := make([][]string, len(clients))
				total := 0
				for _, p := range list {
					var words []string
					switch {
					case kind == Shard && p.kind == Shard && p.name == name:
						words = []string{"smessage", name, "m"}
					case kind != Shard && p.kind == Channel && p.name == name:
						words = []string{"message", name, "m"}
					case kind != Shard && p.kind == Pattern && glob.Match(p.name, name):
						words = []string{"pmessage", p.name, name, "m"}
					default:
						continue
					}
					total++
					want[p.client] = append(want[p.client], encoded(clients[p.client].proto, words...))
				}
				if n := table.Receivers(kind == Shard, []byte(name)); n != total {
					t.Fatalf("seed %d, step %d: Receivers says %d, want %d", seed, step, n, total)
				}
				deliver := table.Deliver
				if kind == Shard {
					deliver = table.DeliverShard
				}
				if n := deliver([]byte(name), []byte("m"), by); n != total {
					t.Fatalf("seed %d, step %d: %d receivers, want %d", seed, step, n, total)
				}
				for i, c := range clients {
					if by == c.id && c.follows != len(want[i]) || by != c.id && c.follows != 0 {
						t.Fatalf("seed %d, step %d: client %d was told %d times to let its reply go first", seed, step, i, c.follows)
					}
					slices.Sort(c.got)
					slices.Sort(want[i])
					if !slices.Equal(c.got, want[i]) {
						t.Fatalf("seed %d, step %d: client %d got %q, want %q", seed, step, i, c.got, want[i])
					}
					c.got, c.follows = nil, 0
				}
			}
			if step%10 > 0 {
				continue
			}
			check(t, &table, clients, func(k Kind, client int) (names []string) {
				for _, p := range list {
					if p.kind == k && (client < 0 || p.client == client) {
						names = append(names, p.name)
					}
				}
				return names
			})
		}
	}
}

// check compares the table with the model. listed returns a client's subscriptions of one kind, or
// those of all clients if client is -1.
func check(t *testing.T, table *Table, clients []*conn, listed func(k Kind, client int) []string) {
	t.Helper()
	listening := 0
	for i, c := range clients {
		all := 0
		for k := range numKinds {
			want := listed(k, i)
			all += len(want)
			slices.Sort(want)
			if got := table.Names(&c.listener, k); !slices.Equal(got, want) || c.listener.Count(k) != len(want) {
				t.Fatalf("client %d listens to %q (%d), want %q", i, got, c.listener.Count(k), want)
			}
		}
		if all > 0 {
			listening++
		}
		if c.listener.Subscribed() != (all > 0) {
			t.Fatalf("client %d: Listens is wrong", i)
		}
	}
	if table.Clients() != listening {
		t.Fatalf("%d clients listen, want %d", table.Clients(), listening)
	}
	for k := range numKinds {
		want := listed(k, -1)
		for _, name := range want {
			n := 0
			for _, other := range want {
				if other == name {
					n++
				}
			}
			if got := table.Subscribers(k, []byte(name)); got != n {
				t.Fatalf("%d listen to %q, want %d", got, name, n)
			}
		}
		slices.Sort(want)
		want = slices.Compact(want)
		if got := table.Active(k); !slices.Equal(got, want) || table.Size(k) != len(want) {
			t.Fatalf("active are %q (%d), want %q", got, table.Size(k), want)
		}
	}
}

type recordingConn struct{ pushes int }

func (c *recordingConn) Push([]byte)  { c.pushes++ }
func (c *recordingConn) FollowReply() {}

type fixedOwner bool

func (o fixedOwner) AllowsSubscription(string, bool) bool { return bool(o) }

// A message that follows a revocation at once must not reach a subscriber that has yet to be disconnected.
func TestDeliveryAsksOwnersUntilEnforced(t *testing.T) {
	table := Table{Unenforced: func() bool { return true }}
	name := []byte("news")
	var conns [2]recordingConn
	for i := range conns {
		c := new(Client)
		c.Init(int64(i+1), &conns[i])
		for k := range numKinds {
			table.Subscribe(c, k, name, fixedOwner(i == 0))
		}
	}
	receivers := table.Deliver(name, nil, 0) + table.DeliverShard(name, nil, 0)
	if receivers != 3 || conns[0].pushes != 3 || conns[1].pushes != 0 {
		t.Errorf("got %d receivers and the pushes %v, want 3 to the first client", receivers, conns)
	}
}
