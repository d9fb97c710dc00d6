package commands

import (
	"strings"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/internal/pubsub"
	"github.com/raftkv/raftkv/server/session"
)

func pubsubCommands() []command {
	const (
		channels = "channel [channel ...]"
		patterns = "pattern [pattern ...]"
		shards   = "shardchannel [shardchannel ...]"
	)
	begin := func(name, syntax, summary string, k pubsub.Kind) command {
		return command{Command: subscription(name, syntax, summary), run: subscribe(k)}
	}
	end := func(name, syntax, summary string, k pubsub.Kind) command {
		return command{Command: subscription(name, "["+syntax+"]", summary), run: unsubscribe(k)}
	}
	return []command{
		begin("PSUBSCRIBE", patterns, "Subscribes to channels that match the given patterns.", pubsub.Pattern),
		declPublish,
		declPubsub(),
		end("PUNSUBSCRIBE", patterns, "Unsubscribes from the given patterns, or from all.", pubsub.Pattern),
		declSpublish,
		begin("SSUBSCRIBE", shards, "Subscribes to shard channels.", pubsub.Shard),
		begin("SUBSCRIBE", channels, "Subscribes to channels.", pubsub.Channel),
		end("SUNSUBSCRIBE", shards, "Unsubscribes from the given shard channels, or from all.", pubsub.Shard),
		end("UNSUBSCRIBE", channels, "Unsubscribes from the given channels, or from all.", pubsub.Channel),
	}
}

// subscription declares a subscribe or unsubscribe command.
func subscription(name, syntax, summary string) spec.Command {
	c := spec.Command{
		Name: name, Syntax: syntax, Group: spec.PubSubGroup, Flags: spec.PubSub | spec.NoScript | spec.Loading | spec.Stale,
		Since: "2.0.0", Cost: "O(N), where N is the number of names", Summary: summary,
	}
	if strings.Contains(syntax, "shardchannel") {
		c.Keys, c.Since = spec.AllKeys(spec.NotKey), "7.0.0"
	}
	return c
}

// maxSubscriptions limits the subscriptions of each kind per connection.
const maxSubscriptions = 1 << 20

const errSubscriptions resp.Error = "ERR this connection has too many subscriptions"

func subscribe(k pubsub.Kind) handler {
	return func(s caller, args [][]byte, w *resp.Writer) error {
		// Redis allows SUBSCRIBE in a transaction, even though it replies once per channel.
		if s.ID() == 0 || s.InExec() && k == pubsub.Shard {
			return resp.Error("ERR " + spec.Upper(args[0]) + " isn't allowed for a DENY BLOCKING client")
		}
		if s.Subscriptions(k)+len(args)-1 > maxSubscriptions {
			return errSubscriptions
		}
		if !s.fitsSubscriptions(k, args[1:]) {
			return resp.ErrWorkingMemory
		}
		if err := s.CheckSubscribe(k, args); err != nil {
			return err
		}
		for _, name := range args[1:] {
			s.Subscribe(k, name)
			s.confirmSubscription(w, k, args[0], name)
		}
		s.AwaitSubscribed(k)
		return nil
	}
}

// fitsSubscriptions reports whether every voter has the memory for new channels or patterns. Any voter may become the
// leader, which keeps a copy of all members' subscriptions. A client's first few short subscriptions always fit,
// because maxclients already bounds their total.
func (s caller) fitsSubscriptions(k pubsub.Kind, names [][]byte) bool {
	const fewSubscriptions, fewBytes, minTableBytes = 4, 1 << 10, 1 << 20
	bytes, added := s.shared.PubSub.Growth(k, names)
	if added == 0 || added <= fewBytes && s.Subscriptions(k) < fewSubscriptions || bytes+added <= minTableBytes {
		return true
	}
	return bytes+added <= s.shared.Evictor.Allowance()/int64(max(len(s.shared.Machine.Members()), 1))
}

func unsubscribe(k pubsub.Kind) handler {
	return func(s caller, args [][]byte, w *resp.Writer) error {
		names := args[1:]
		if len(names) == 0 {
			for _, name := range s.SubscribedTo(k) {
				names = append(names, []byte(name))
			}
		}
		for _, name := range names {
			s.Unsubscribe(k, name)
			s.PushBeforeReply(w)
			s.confirmSubscription(w, k, args[0], name)
		}
		if len(names) == 0 {
			s.confirmSubscription(w, k, args[0], nil)
		}
		return nil
	}
}

// confirmSubscription writes the reply to subscribing to, or unsubscribing from, one channel or
// pattern. It includes the client's new subscription count.
func (s caller) confirmSubscription(w *resp.Writer, k pubsub.Kind, command, name []byte) {
	w.Push(3)
	w.BulkString(strings.ToLower(string(command)))
	if name == nil {
		w.Null()
	} else {
		w.Bulk(name)
	}
	n := s.Subscriptions(pubsub.Shard)
	if k != pubsub.Shard {
		n = s.Subscriptions(pubsub.Channel) + s.Subscriptions(pubsub.Pattern)
	}
	w.Int(int64(n))
	s.ForceReply()
}

var declPublish = command{
	Command: spec.Command{
		Name: "PUBLISH", Differs: true, Syntax: "channel message", Group: spec.PubSubGroup, Flags: spec.PubSub | spec.Loading | spec.Stale | spec.Fast,
		Since: "2.0.0", Cost: "O(N+M), where N is the number of clients that get the message and M that of all patterns",
		Summary: "Sends a message to a channel's subscribers on all nodes. Returns the number of receivers; in cluster mode, on this node.",
	},
	message: messageOf(false), run: publish(false), inline: publishInline(false),
}

var declSpublish = command{
	Command: spec.Command{
		Name: "SPUBLISH", Syntax: "shardchannel message", Group: spec.PubSubGroup, Flags: declPublish.Flags,
		Keys: spec.OneKey(spec.NotKey), Since: "7.0.0", Cost: "O(N), where N is the number of clients that get the message",
		Summary: "Like PUBLISH, for a shard channel.",
	},
	message: messageOf(true), run: publish(true), inline: publishInline(true),
}

func messageOf(shard bool) func(*session.Session, [][]byte) api.Message {
	return func(s *session.Session, args [][]byte) api.Message { return s.NewMessage(args, shard) }
}

// publish returns the handler for PUBLISH inside a transaction without writes.
func publish(shard bool) handler {
	return func(s caller, args [][]byte, w *resp.Writer) error {
		n, err := s.Publish(args, shard)
		if err != nil {
			return err
		}
		w.Int(int64(n))
		return nil
	}
}

// inlineCountTimeout is how long EXEC waits for the leader to count a message's receivers.
const inlineCountTimeout = time.Second

// publishInline returns the handler for PUBLISH inside a transaction that writes. It publishes
// while the transaction is applied, so all clients see messages and writes in the same order. The
// reply may be sent before subscribers receive the message. If the leader's count does not arrive,
// the reply covers only this node.
func publishInline(shard bool) func(s caller, args [][]byte) func(w *resp.Writer) {
	return func(s caller, args [][]byte) func(w *resp.Writer) {
		m := s.NewMessage(args, shard)
		n := s.shared.PubSub.Receivers(shard, m.Channel)
		if !m.CountRemote {
			s.shared.Replicator.Post(m)
			return func(w *resp.Writer) { w.Int(int64(n)) }
		}
		counted, deadline := make(chan int, 1), time.Now().Add(inlineCountTimeout)
		m.OnDelivery = func(receivers int) { counted <- receivers }
		s.shared.Replicator.Post(m)
		return func(w *resp.Writer) { w.Int(int64(awaitCount(counted, deadline, n))) }
	}
}

// awaitCount returns the number from counted, or fallback if there is none by the deadline.
func awaitCount(counted <-chan int, deadline time.Time, fallback int) int {
	if len(counted) > 0 {
		return <-counted
	}
	select {
	case n := <-counted:
		return n
	case <-time.After(time.Until(deadline)):
		return fallback
	}
}

func declPubsub() command {
	sub := func(name, syntax, since, summary string, run handler) command {
		return command{
			Command: spec.Command{
				Name: name, Syntax: syntax, Group: spec.PubSubGroup, Flags: spec.PubSub | spec.Loading | spec.Stale, Since: since,
				Cost: "O(N), where N is the number of names", Summary: summary,
			},
			run: func(s caller, args [][]byte, w *resp.Writer) error {
				s.AwaitEarlierInput()
				return run(s, args, w)
			},
			Ordering: early,
		}
	}
	help := helpCommand("PUBSUB", spec.PubSubGroup, spec.Loading|spec.Stale, "6.2.0")
	help.NoGroupCategory = true
	return command{
		Command: spec.Command{
			Name: "PUBSUB", Group: spec.PubSubGroup, Since: "2.8.0", Cost: "Depends on subcommand.",
			Summary: "A container for commands that describe subscriptions; in cluster mode, those of this node's clients.",
		},
		sub: []command{
			sub("CHANNELS", "[pattern]", "2.8.0", "Lists the channels that have subscribers.", listActiveChannels(pubsub.Channel)),
			help,
			sub("NUMPAT", "", "2.8.0", "Returns the number of distinct subscribed patterns.", cmdPubsubNumpat),
			sub("NUMSUB", "[channel [channel ...]]", "2.8.0", "Returns the number of subscribers of each channel.", numSubscribers(pubsub.Channel)),
			sub("SHARDCHANNELS", "[pattern]", "7.0.0", "Lists the shard channels that have subscribers.", listActiveChannels(pubsub.Shard)),
			sub("SHARDNUMSUB", "[shardchannel [shardchannel ...]]", "7.0.0", "Returns the number of subscribers of each shard channel.", numSubscribers(pubsub.Shard)),
		},
	}
}

func listActiveChannels(k pubsub.Kind) handler {
	return func(s caller, args [][]byte, w *resp.Writer) error {
		if len(args) > 3 {
			return resp.SubcommandSyntax(args[0], args[1])
		}
		var pattern []byte
		if len(args) > 2 {
			pattern = append([]byte{}, args[2]...) // not nil, even if empty
		}
		names, err := s.view().Channels(k, pattern)
		writeStrings(w, names)
		return err
	}
}

func cmdPubsubNumpat(s caller, _ [][]byte, w *resp.Writer) error {
	n, err := s.view().Patterns()
	w.Int(int64(n))
	return err
}

func numSubscribers(k pubsub.Kind) handler {
	return func(s caller, args [][]byte, w *resp.Writer) error {
		counts, err := s.view().Subscribers(k, args[2:])
		w.Array(2 * len(counts))
		for i, n := range counts {
			w.Bulk(args[2+i])
			w.Int(int64(n))
		}
		return err
	}
}
