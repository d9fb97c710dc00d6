package wire

import (
	"fmt"
	"iter"
	"math/rand/v2"
	"strconv"
	"sync"
)

// operation is a kind of step. Its replies are predictable, because no other client uses its keys.
type operation string

const (
	opGet         operation = "GET"
	opSet         operation = "SET"
	opIncr        operation = "INCR"
	opEcho        operation = "ECHO"
	opTransaction operation = "MULTI"
	opScript      operation = "EVAL"
	opPop         operation = "BLPOP"
	opPublish     operation = "PUBLISH"
	opShard       operation = "SPUBLISH"
	opEvent       operation = "event" // sets keys whose names are numbered messages
)

// operations repeats the most common operations, so that they are drawn more often.
var operations = []operation{opGet, opGet, opSet, opSet, opIncr, opEcho, opTransaction, opScript, opPop, opPublish, opPublish, opShard, opEvent}

var publishers = map[operation]medium{opPublish: channel, opShard: shardChannel, opEvent: keyspace}

// costly reports whether a long pipeline of the operation would make a run take minutes.
func (op operation) costly() bool {
	return op == opPop || op == opScript || op == opPublish || op == opShard
}

// medium is the way in which a message reaches subscribers.
type medium string

const (
	channel      medium = "channel"
	shardChannel medium = "shard channel"
	keyspace     medium = "keyspace"
)

// topic is the prefix of a set of channels or keys.
type topic string

const (
	busy   topic = "busy"
	unread topic = "unread" // has no subscribers
	quiet  topic = "quiet"  // gets only a few small messages
)

// tags holds one hash tag for each quarter of the slot range, so that keys reach both groups of the router target.
var tags = []string{"{b}", "{c}", "{d}", "{a}"}

const (
	maxOffset  = 1 << 16 // values start at offsets below this in noise
	maxKeySize = 1 << 14
	setAndGet  = "redis.call('SET', KEYS[1], ARGV[1]) return {redis.call('INCR', KEYS[2]), redis.call('GET', KEYS[1])}"
)

// noise returns the random bytes of which all values are slices.
var noise = sync.OnceValue(func() []byte {
	b := make([]byte, maxOffset+maxValueSize)
	_, _ = rand.NewChaCha8([32]byte{}).Read(b) // never fails
	return b
})

// script generates the steps of one client, and models their effects. Scripts with the same
// arguments generate the same steps, so a client's sender and receiver each run their own.
type script struct {
	cohort
	id    int
	rand  *rand.Rand
	lanes []*lane
}

// lane is a part of a client's keys and channels. It lies in one slot, so its commands take effect in order.
type lane struct {
	tag, name string
	values    [][]byte // by key number
	counter   int
	published map[medium]traffic
}

// traffic counts messages.
type traffic struct{ messages, bytes int }

func newScript(seed uint64, id int, c cohort) *script {
	s := &script{cohort: c, id: id, rand: rand.New(rand.NewPCG(seed, uint64(1+id)))}
	for i := range 1 + id%len(tags) {
		s.lanes = append(s.lanes, newLane(id, i))
	}
	return s
}

func newLane(client, index int) *lane {
	return &lane{tag: tags[(client/len(tags)+index)%len(tags)], name: fmt.Sprint(client, ".", index), published: map[medium]traffic{}}
}

// all yields the script's steps. Some also set the checkpoint key to the number of steps so far,
// which shows the progress of a client that gets no replies.
func (s *script) all() iter.Seq[step] {
	return func(yield func(step) bool) {
		interval := max(1, min(256, 1<<20/s.size))
		for n := 1; n <= s.steps; n++ {
			next := s.next()
			if s.needsCheckpoints() && (n%interval == 0 || n == s.steps) {
				next = append(next, command(okReply, "SET", checkpointKey(s.id), strconv.Itoa(n)))
			}
			if !yield(next) {
				return
			}
		}
	}
}

func (c cohort) needsCheckpoints() bool {
	return c.behavior == neverReads || c.behavior == repliesOff || c.behavior == halfCloses
}

func checkpointKey(client int) string { return fmt.Sprint("checkpoint:", client) }

func (s *script) next() step {
	l, op, value := pick(s.rand, s.lanes), pick(s.rand, s.mix), s.value()
	if op == opGet && len(l.values) == 0 {
		op = opSet
	}
	switch op {
	case opGet:
		return step{l.get(s.rand.IntN(len(l.values)))}
	case opSet:
		return step{command(okReply, "SET", l.store(s.rand, value)).with("", value)}
	case opIncr:
		return step{command(l.increment(), "INCR", l.key("counter"))}
	case opEcho:
		return step{command(bulk(value), "ECHO").with("", value)}
	case opTransaction:
		key := l.store(s.rand, value)
		return step{
			command(okReply, "MULTI"),
			command(queuedReply, "SET", key).with("", value),
			command(queuedReply, "INCR", l.key("counter")),
			command(queuedReply, "GET", key),
			command(array(okReply, l.increment(), bulk(value)), "EXEC"),
		}
	case opScript:
		return step{command(array(l.increment(), bulk(value)), "EVAL", setAndGet, "2", l.store(s.rand, value), l.key("counter")).with("", value)}
	case opPop:
		key := l.key("list")
		return step{command(integer(1), "RPUSH", key).with("", value), command(array(bulk([]byte(key)), bulk(value)), "BLPOP", key, "0")}
	}
	return l.publish(publishers[op], s.topic, len(value))
}

func (s *script) value() []byte {
	size, offset := s.size, s.rand.IntN(maxOffset)
	if s.varied {
		size = logUniform(s.rand, 1, size)
	}
	return noise()[offset : offset+size]
}

// audit yields the reads that check the data after the steps generated so far.
func (s *script) audit() iter.Seq[step] {
	return func(yield func(step) bool) {
		for _, l := range s.lanes {
			for i := range l.values {
				if !yield(step{l.get(i)}) {
					return
				}
			}
			if !yield(step{command(integer(l.counter), "INCRBY", l.key("counter"), "0"), command(integer(0), "LLEN", l.key("list"))}) {
				return
			}
		}
	}
}

func (l *lane) key(suffix string) string { return l.tag + l.name + ":" + suffix }

func (l *lane) get(i int) request { return command(bulk(l.values[i]), "GET", l.key(strconv.Itoa(i))) }

// store records a write of value and returns its key. Most keys are new, because an overwrite hides a lost write.
func (l *lane) store(r *rand.Rand, value []byte) string {
	i := len(l.values)
	if i > 0 && r.IntN(8) == 0 {
		i = r.IntN(i)
		l.values[i] = value
	} else {
		l.values = append(l.values, value)
	}
	return l.key(strconv.Itoa(i))
}

func (l *lane) increment() reply {
	l.counter++
	return integer(l.counter)
}

// publish returns a step that sends size bytes in the lane's next messages.
func (l *lane) publish(m medium, t topic, size int) step {
	name := channelName(t, l.tag)
	switch m {
	case channel:
		return step{command(anyCount, "PUBLISH", name).with(l.nextMessage(m, size))}
	case shardChannel:
		return step{command(anyCount, "SPUBLISH", name).with(l.nextMessage(m, size))}
	}
	set, del := command(okReply, "MSET"), command(integer(0), "DEL")
	for ; size > 0; size -= maxKeySize {
		header, body := l.nextMessage(m, min(size, maxKeySize))
		set, del = set.with(name+":"+header, body).with("1", nil), del.with(name+":"+header, body)
		del.want.Int++
	}
	return step{set, del}
}

// nextMessage counts a message and returns it. See parseMessage for the format.
func (l *lane) nextMessage(m medium, size int) (header string, body []byte) {
	sent := l.published[m]
	sent = traffic{sent.messages + 1, sent.bytes + size}
	l.published[m] = sent
	return fmt.Sprintf("%s:%d:%d:", l.name, sent.messages, size), messageBody(sent.messages, size)
}

func messageBody(number, size int) []byte {
	return noise()[number%maxOffset:][:min(size, maxValueSize)]
}

func channelName(t topic, tag string) string { return string(t) + ":" + tag }
