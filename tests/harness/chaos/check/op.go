package check

import (
	"math"
	"time"
)

// Workload says which model an operation's key is checked with. A key belongs to one
// workload for the whole history.
type Workload string

// The workloads, each with the kinds that it may hold.
const (
	// Register holds whole values: Get, Set, SetNX, GetSet, CAS, Del, Exists. Values
	// written to one key should differ from each other: checking is then much faster.
	Register Workload = "register"
	// Counter holds a number: Incr, IncrBy, Get, Exists.
	Counter Workload = "counter"
	// Appends holds a string that only grows: Append, Get, Exists. All tokens of a key
	// differ and have the same width.
	Appends Workload = "append"
	// TTL holds values that expire: Set and SetNX with Op.TTL (0: none), Get, PTTL,
	// PExpire, Persist, Exists, Del. The model says what it assumes about clocks: see TTLBounds.
	TTL Workload = "ttl"
	// ListAppend has transactions over several keys: Txn. Append, Get, RPush and LRange count as
	// transactions of one step. All tokens of a key differ and, for Append, have the same
	// width.
	ListAppend Workload = "listappend"
	// Queue has lists from which workers take what others pushed: Push, Pop, Move. All elements
	// differ. See queue.go.
	Queue Workload = "queue"
	// Groups has streams, each with one consumer group: Add, Deliver, Ack, Claim, Tail. See groups.go.
	Groups Workload = "groups"
	// Messages has numbered messages to channels: Publish, Listen. See messages.go.
	Messages Workload = "messages"
	// Locks has locks that expire, with a fencing number for each holder: Lock, Extend, Unlock. See
	// locks.go.
	Locks Workload = "locks"
	// Limits has limiters, which admit so many requests in each window of time: Admit. See limits.go.
	Limits Workload = "limits"
	// Cached has values that clients keep in their memory: Set, Del, Recall. See cached.go.
	Cached Workload = "cached"
	// Levels has strings that only grow, and readers that accept old ones: Append, Get, Bounded,
	// Local. All tokens differ and have the same width. Each client is one connection. See levels.go.
	Levels Workload = "levels"
	// Once is a Counter whose clients send an increment again until they have its reply.
	Once Workload = "once"
)

// Kind is what an operation does.
type Kind string

// The kinds of operations, with the fields of Op that they use.
const (
	Get     Kind = "GET"     // Result: Text or Nil
	Set     Kind = "SET"     // Arg: the value; TTL if it has one (SET PX, PSETEX). Result: not looked at
	SetNX   Kind = "SETNX"   // SET … NX: Arg, TTL as Set. Result: Nil where it did not set, anything else where it did
	GetSet  Kind = "GETSET"  // Arg. Result: Text or Nil, the value before
	CAS     Kind = "CAS"     // WATCH, GET, MULTI, SET, EXEC: Expect: what GET saw; Arg: what SET writes. Result: Nil where EXEC answered nil
	Incr    Kind = "INCR"    // Result: Int
	IncrBy  Kind = "INCRBY"  // Arg: the decimal increment. Result: Int
	Append  Kind = "APPEND"  // Arg: the token. Result: Int, the length after it
	Del     Kind = "DEL"     // Result: Int, 0 or 1
	Exists  Kind = "EXISTS"  // Result: Int, 0 or 1
	PTTL    Kind = "PTTL"    // Result: Int, as Redis answers: ms, -1 no TTL, -2 no key
	PExpire Kind = "PEXPIRE" // TTL. Result: Int, 0 or 1
	Persist Kind = "PERSIST" // Result: Int, 0 or 1
	Txn     Kind = "TXN"     // MULTI … EXEC: Steps
	RPush   Kind = "RPUSH"   // Arg: one element. Result: Int, the length after it
	LRange  Kind = "LRANGE"  // LRANGE key 0 -1. Result: List

	Push    Kind = "PUSH"    // Arg: one element. Result: not looked at
	Pop     Kind = "POP"     // Keys: the lists that it asks; TTL: how long it waits. Result: List of key and element, or Nil
	Move    Kind = "MOVE"    // Keys: from and to; TTL: how long it waits. Result: Text, the element, or Nil
	Add     Kind = "XADD"    // Arg: a token. Result: Text, the entry's ID
	Deliver Kind = "DELIVER" // XREADGROUP … >: Keys: the streams; TTL: how long it waits. Result: List of stream, ID and token of each entry, or Nil
	Tail    Kind = "XREAD"   // Key; Arg: the ID after which it reads; TTL: how long it waits. Result: as Deliver
	Ack     Kind = "XACK"    // Arg: an ID. Result: Int, 0 or 1
	Claim   Kind = "CLAIM"   // XAUTOCLAIM: TTL: how long an entry must have been idle. Result: as Deliver
	State   Kind = "STATE"   // a stream and its group at the end, see StreamState. Result: List
	Lock    Kind = "LOCK"    // Arg: the holder's token; TTL. Result: Int, the fencing number, or Nil where somebody else holds it
	Extend  Kind = "EXTEND"  // Arg: the token; TTL, as long as that of the Lock. Result: Int, 1 or, if the lock was lost, 0
	Unlock  Kind = "UNLOCK"  // Arg: the token. Result: as Extend
	Admit   Kind = "ADMIT"   // Arg: how many are admitted; TTL: in which time. Result: Int, its number in that time, or 0
	Publish Kind = "PUBLISH" // Arg: a token. Result: not looked at
	Listen  Kind = "LISTEN"  // a subscription from its beginning to its end: Keys: the channels; Ready: when it was confirmed. Result: List of the tokens that came
	Recall  Kind = "RECALL"  // a read from the client's own memory: Ready: when the value was fetched; TTL: how old it may be. Result: Text or Nil
	Bounded Kind = "BOUNDED" // a GET at that level: TTL: the bound; Age. Result: Text or Nil
	Local   Kind = "LOCAL"   // a GET at that level: Age. Result: Text or Nil
)

// Outcome is what a client knows about its operation.
type Outcome string

const (
	// OK: it was acknowledged, and Result holds the reply.
	OK Outcome = "ok"
	// Failed: it was definitely not done, and never will be.
	Failed Outcome = "failed"
	// Unknown: it may have been done, or may yet be done at any later time. Everything
	// that is not certain is Unknown: a timeout, a closed connection, the server's own UNKNOWN.
	Unknown Outcome = "unknown"
)

// Value is a reply: nil, a text, a number or a list. Its zero value is the empty text.
type Value struct {
	Nil  bool     `json:"nil,omitempty"`
	Text string   `json:"text,omitempty"`
	Int  int64    `json:"int,omitempty"`
	List []string `json:"list,omitempty"`
}

// NilValue is the reply nil: no such key.
func NilValue() Value { return Value{Nil: true} }

// TextValue is a string reply.
func TextValue(s string) Value { return Value{Text: s} }

// IntValue is an integer reply.
func IntValue(n int64) Value { return Value{Int: n} }

// ListValue is a reply of several strings.
func ListValue(elements ...string) Value { return Value{List: elements} }

// Step is one command of a transaction: Append, Get, RPush or LRange.
type Step struct {
	Kind   Kind   `json:"kind"`
	Key    string `json:"key"`
	Arg    string `json:"arg,omitempty"`
	Result Value  `json:"result,omitzero"` // its part of EXEC's reply; only where the outcome is OK
}

// Op is one operation of one client, with its result.
type Op struct {
	ID       int           `json:"id"`             // given by Record: its place in the history
	Client   int           `json:"client"`         // who asked; a client has one operation at a time
	Node     string        `json:"node,omitempty"` // who answered, as far as known
	Workload Workload      `json:"workload"`
	Kind     Kind          `json:"kind"`
	Key      string        `json:"key,omitempty"`
	Keys     []string      `json:"keys,omitempty"` // only the kinds that say so, which have no Key
	Arg      string        `json:"arg,omitempty"`
	Expect   Value         `json:"expect,omitzero"` // only CAS: what its GET saw
	TTL      time.Duration `json:"ttl,omitempty"`   // only the kinds that say so; 0 is none
	Steps    []Step        `json:"steps,omitempty"` // only Txn
	Result   Value         `json:"result,omitzero"` // only where the outcome is OK
	Outcome  Outcome       `json:"outcome"`
	Error    string        `json:"error,omitempty"` // why it is not OK: for people only
	Call     int64         `json:"call"`            // ns since the history began, noted before the first byte was sent
	Return   int64         `json:"return"`          // ns since the history began, noted after the reply, or when the client gave up
	Ready    int64         `json:"ready,omitempty"` // only the kinds that say so; ns since the history began
	// Broken says why a call that may wait has no reply; "" where it has one.
	Broken Broken `json:"broken,omitempty"`
	// Age is how old the node said that its state was at most; negative if it did not know. Only
	// the kinds that say so have one.
	Age time.Duration `json:"age,omitempty"`
	// Forwarded says that the client asked at a port where a follower forwards.
	Forwarded bool `json:"forwarded,omitempty"`
	// Repeats is how often the client sent it again although it may have been done; only in Once.
	Repeats int `json:"repeats,omitempty"`
}

// Broken is how a call ended without a reply.
type Broken string

const (
	// Closed: the node closed the connection in an orderly way, without a word. A node that lives
	// promises that such a call took nothing.
	Closed Broken = "closed"
	// Left: the client itself closed the connection while it waited.
	Left Broken = "left"
)

// forever is the return time of an operation that may still be done.
const forever = math.MaxInt64

// end is when the operation was certainly over, as far as the order of operations goes.
func (o *Op) end() int64 {
	if o.Outcome == Unknown {
		return forever
	}
	return o.Return
}

// Stored are the keys of the store that the operation uses.
func (o *Op) Stored() []string {
	switch {
	case o.Workload == Messages, o.Workload == Locks, o.Workload == Limits:
		return nil // channels are no keys, and the others expire
	case o.Key != "":
		return []string{o.Key}
	case o.Kind != Txn:
		return o.Keys
	}
	keys := make([]string, len(o.Steps))
	for i, s := range o.Steps {
		keys[i] = s.Key
	}
	return keys
}

// reads says whether the operation changes nothing.
func (o *Op) reads() bool {
	switch o.Kind {
	case Get, Exists, PTTL, LRange, State, Recall, Tail, Bounded, Local:
		return true
	case Pop, Move, Deliver:
		return o.Result.Nil
	case Txn:
		for _, s := range o.Steps {
			if s.Kind == Append || s.Kind == RPush {
				return false
			}
		}
		return true
	}
	return false
}

// waits says whether the operation may take long because nothing has come yet.
func (o *Op) waits() bool {
	switch o.Kind {
	case Pop, Move, Deliver, Tail, Listen:
		return true
	}
	return false
}
