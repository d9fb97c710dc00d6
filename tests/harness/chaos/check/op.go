package check

import (
	"math"
	"time"
)

// Workload selects the model that checks a key. A key belongs to one workload for the whole
// history.
type Workload string

// The workloads, each with the operation kinds it allows.
const (
	// Register holds whole values: Get, Set, SetNX, GetSet, CAS, Del, Exists. Values
	// written to one key should differ from each other: checking is then much faster.
	Register Workload = "register"
	// Counter holds a number: Incr, IncrBy, Get, Exists.
	Counter Workload = "counter"
	// Appends holds a string that only grows: Append, Get, Exists. All tokens of a key
	// differ and have the same width.
	Appends Workload = "append"
	// TTL holds values that expire: Set and SetNX with Op.TTL (0 for none), Get, PTTL, PExpire,
	// Persist, Exists, Del. TTLBounds describes the assumptions about clocks.
	TTL Workload = "ttl"
	// ListAppend has transactions over several keys: Txn. Append, Get, RPush and LRange count as
	// transactions of one step. All tokens of a key differ and, for Append, have the same
	// width.
	ListAppend Workload = "listappend"
	// Queue holds lists used as work queues: Push, Pop, Move. Elements are unique. See queue.go.
	Queue Workload = "queue"
	// Groups has streams, each with one consumer group: Add, Deliver, Ack, Claim, Tail. See groups.go.
	Groups Workload = "groups"
	// Messages has numbered messages to channels: Publish, Listen. See messages.go.
	Messages Workload = "messages"
	// Locks holds expiring locks with fencing tokens: Lock, Extend, Unlock. See locks.go.
	Locks Workload = "locks"
	// Limits holds fixed-window rate limiters: Admit. See limits.go.
	Limits Workload = "limits"
	// Cached holds values read through a client-side cache: Set, Del, Recall. See cached.go.
	Cached Workload = "cached"
	// Levels holds append-only strings read at each consistency level: Append, Get, Bounded, Local.
	// Tokens are unique and of equal width. Each client is one connection. See levels.go.
	Levels Workload = "levels"
	// Once is a Counter whose clients retry each increment with RAFT.ONCE until they get a reply.
	Once Workload = "once"
	// Search is a Register whose keys are indexed hashes or JSON documents: Set, Del, Get, Find.
	Search Workload = "search"
	// JSON is like Appends, with the tokens in an array of a document. Results are those of the joined tokens.
	JSON Workload = "json"
	// Bloom holds Bloom filters: Append adds a token, and Get lists the tokens that are present. See bloom.go.
	Bloom Workload = "bloom"
	// Pipelines holds strings that one connection each uses in pipelines: Append, Set, Get, and Del and Exists with Keys.
	// See pipelines.go.
	Pipelines Workload = "pipelines"
	// Census reads a database whose keys never change: Scan, AllKeys, DBSize. See census.go.
	Census Workload = "census"
	// HTTP is a Register whose clients use the routes under /key/, and retry most writes with an idempotency key.
	HTTP Workload = "http"
	// Series holds time series with a compaction each: Sample adds to one, and Get and Find read both. See series.go.
	Series Workload = "series"
	// Ledger is like Appends, but is written while a promotion loses writes. See promotion.go.
	Ledger Workload = "ledger"
)

// Kind is what an operation does.
type Kind string

// The kinds of operations, with the fields of Op that they use.
const (
	Get     Kind = "GET"     // Result: Text or Nil
	Set     Kind = "SET"     // Arg: the value; optional TTL (SET PX, PSETEX). Result: ignored
	SetNX   Kind = "SETNX"   // SET … NX. Arg, TTL: as Set. Result: Nil if not set, anything else if set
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

	Push    Kind = "PUSH"    // Arg: one element. Result: ignored
	Pop     Kind = "POP"     // Keys: the lists; TTL: the timeout. Result: List of key and element, or Nil
	Move    Kind = "MOVE"    // Keys: source and destination; TTL: the timeout. Result: Text, the element, or Nil
	Add     Kind = "XADD"    // Arg: a token. Result: Text, the entry's ID
	Deliver Kind = "DELIVER" // XREADGROUP … >. Keys: the streams; TTL: the timeout. Result: List of stream, ID and token per entry, or Nil
	Tail    Kind = "XREAD"   // Key; Arg: the ID to read after; TTL: the timeout. Result: as Deliver
	Ack     Kind = "XACK"    // Arg: an ID. Result: Int, 0 or 1
	Claim   Kind = "CLAIM"   // XAUTOCLAIM: TTL: how long an entry must have been idle. Result: as Deliver
	State   Kind = "STATE"   // a stream and its group at the end, see StreamState. Result: List
	Lock    Kind = "LOCK"    // Arg: the holder's token; TTL. Result: Int, the fencing token, or Nil if the lock is held
	Extend  Kind = "EXTEND"  // Arg: the token; TTL, as long as that of the Lock. Result: Int, 1 or, if the lock was lost, 0
	Unlock  Kind = "UNLOCK"  // Arg: the token. Result: as Extend
	Admit   Kind = "ADMIT"   // Arg: the limit; TTL: the window. Result: Int, the request's number in the window, or 0
	Publish Kind = "PUBLISH" // Arg: a token. Result: ignored
	Listen  Kind = "LISTEN"  // a whole subscription. Keys: the channels; Ready: when it was confirmed. Result: List of tokens received
	Recall  Kind = "RECALL"  // a client-side cache hit. Ready: when the value was fetched; TTL: the staleness bound. Result: Text or Nil
	Bounded Kind = "BOUNDED" // a GET at that level: TTL: the bound; Age. Result: Text or Nil
	Local   Kind = "LOCAL"   // a GET at that level: Age. Result: Text or Nil
	Find    Kind = "FIND"    // a search of all keys for Arg, which only Key can hold. Result: Int, the total, and List, the keys
	Scan    Kind = "SCAN"    // a whole iteration. Keys: the keys that exist. Result: List
	AllKeys Kind = "KEYS"    // Keys, Result: as Scan
	DBSize  Kind = "DBSIZE"  // Keys: as Scan. Result: Int
	Sample  Kind = "TS.ADD"  // Arg: a SampleText. Result: ignored
)

// Outcome is what a client knows about its operation.
type Outcome string

const (
	// OK means that the operation was acknowledged and Result holds the reply.
	OK Outcome = "ok"
	// Failed means that the operation was not applied and never will be.
	Failed Outcome = "failed"
	// Unknown means that the operation may have been applied, or may be later. It covers every uncertain case: a
	// timeout, a closed connection, or an UNKNOWN reply. Only an UNKNOWN reply limits how late the operation can take
	// effect; see unknown.go.
	Unknown Outcome = "unknown"
)

// Value is a reply: nil, a text, a number or a list. Its zero value is the empty text.
type Value struct {
	Nil  bool     `json:"nil,omitempty"`
	Text string   `json:"text,omitempty"`
	Int  int64    `json:"int,omitempty"`
	List []string `json:"list,omitempty"`
}

// NilValue returns the reply nil: no such key.
func NilValue() Value { return Value{Nil: true} }

// TextValue returns a string reply.
func TextValue(s string) Value { return Value{Text: s} }

// IntValue returns an integer reply.
func IntValue(n int64) Value { return Value{Int: n} }

// ListValue returns a reply of several strings.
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
	ID       int           `json:"id"`             // position in the history, assigned by Record
	Client   int           `json:"client"`         // a client runs one operation at a time
	Node     string        `json:"node,omitempty"` // the node that replied, if known
	Workload Workload      `json:"workload"`
	Kind     Kind          `json:"kind"`
	Key      string        `json:"key,omitempty"`
	Keys     []string      `json:"keys,omitempty"` // replaces Key for multi-key kinds
	Arg      string        `json:"arg,omitempty"`
	Expect   Value         `json:"expect,omitzero"` // only CAS: what its GET saw
	TTL      time.Duration `json:"ttl,omitempty"`   // see Kind; 0 for none
	Steps    []Step        `json:"steps,omitempty"` // only Txn
	Result   Value         `json:"result,omitzero"` // only where the outcome is OK
	Outcome  Outcome       `json:"outcome"`
	Error    string        `json:"error,omitempty"` // human-readable reason if not OK
	Call     int64         `json:"call"`            // ns since the history began, noted before the first byte was sent
	Return   int64         `json:"return"`          // ns since the history began, noted after the reply, or when the client gave up
	Ready    int64         `json:"ready,omitempty"` // see Kind; ns since the history began
	// Broken is the reason that a blocking call got no reply, or "".
	Broken Broken `json:"broken,omitempty"`
	// Age is the node's upper bound on its staleness, negative if unknown. It is set for Bounded
	// and Local.
	Age time.Duration `json:"age,omitempty"`
	// Forwarded is set if the client used a forwarding port.
	Forwarded bool `json:"forwarded,omitempty"`
	// Routed is set if the client's node passes commands to other groups.
	Routed bool `json:"routed,omitempty"`
	// HTTP is set if the client used the HTTP port.
	HTTP bool `json:"http,omitempty"`
	// Repeats counts the retries after an unknown outcome. It is set only in the Once and HTTP workloads.
	Repeats int `json:"repeats,omitempty"`
	// Limit names the limit that a Txn may exceed between its steps. Exceeded is set if it did.
	Limit    string `json:"limit,omitempty"`
	Exceeded bool   `json:"exceeded,omitempty"`
}

// Broken is how a call ended without a reply.
type Broken string

const (
	// Closed means that the node closed the connection cleanly without replying. A running node
	// guarantees that such a call consumed nothing.
	Closed Broken = "closed"
	// Left means that the client disconnected while blocked.
	Left Broken = "left"
)

// forever is the return time of an operation that may still be applied.
const forever = math.MaxInt64

// end returns the time by which the operation definitely finished, for ordering purposes.
func (o *Op) end() int64 {
	if o.Outcome == Unknown {
		return forever
	}
	return o.Return
}

// Stored returns the keys of the store that the operation uses.
func (o *Op) Stored() []string {
	switch {
	case o.Workload == Messages, o.Workload == Locks, o.Workload == Limits:
		return nil // channels are not keys, and the other keys expire
	case o.Workload == Census:
		return nil // it has its own database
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

// reads reports whether the operation changes nothing.
func (o *Op) reads() bool {
	switch o.Kind {
	case Get, Exists, PTTL, LRange, State, Recall, Tail, Bounded, Local, Find, Scan, AllKeys, DBSize:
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

// waits reports whether the operation may block.
func (o *Op) waits() bool {
	switch o.Kind {
	case Pop, Move, Deliver, Tail, Listen:
		return true
	}
	return false
}
