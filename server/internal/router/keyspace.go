package router

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/internal/shard/gather"
)

// This file runs the commands that concern all slots. Each group answers with the slots that it held at that moment,
// and a result counts only if those cover every slot exactly once.

// A KeyspaceCommand is a call of a command that concerns all keys.
type KeyspaceCommand struct {
	Reach spec.Reach
	Args  [][]byte
}

// Keyspace runs a command in every group, and writes the combined reply.
func (c *Client) Keyspace(ctx context.Context, caller Caller, cmd KeyspaceCommand, w *resp.Writer) error {
	caller.Proto = 2 // the replies are parsed, and written again
	switch cmd.Reach {
	case spec.ScansKeys:
		return c.scan(ctx, caller, cmd.Args, w)
	case spec.FlushesKeys:
		return c.flush(ctx, caller, cmd.Args, w)
	case spec.SamplesKeys:
		return c.randomKey(ctx, caller, cmd.Args, w)
	}
	parts, err := c.cover(ctx, caller, op(OpHeld, append([][]byte{number(-1)}, cmd.Args...)...))
	if err != nil {
		return err
	}
	total := 0
	for _, p := range parts {
		total += int(p.reply.Int) + len(p.reply.Elems)
	}
	if cmd.Reach == spec.CountsKeys {
		w.Int(int64(total))
		return nil
	}
	w.Array(total)
	for _, p := range parts {
		for _, key := range p.reply.Elems {
			w.Bulk(key.Str)
		}
	}
	return nil
}

// An answer is one group's reply to gather.
type answer struct {
	resp.Value
	group string
	err   error
}

// gather sends a read to several groups at once.
func (c *Client) gather(ctx context.Context, caller Caller, groups []string, args [][]byte) []answer {
	calls := make([]*Call, len(groups))
	for i, group := range groups {
		calls[i] = groupCall(caller, group, args, false)
	}
	c.Send(ctx, calls...)
	answers := make([]answer, len(groups))
	for i, call := range calls {
		answers[i].group = groups[i]
		answers[i].Value, answers[i].err = c.parse(c.Reply(ctx, call))
	}
	return answers
}

func allGroups(s *shard.State) (names []string) {
	for _, g := range s.Groups {
		names = append(names, g.Name)
	}
	return names
}

// owners returns the groups that have slots, as far as this node knows.
func owners(s *shard.State) []string {
	return slices.DeleteFunc(allGroups(s), func(name string) bool { return len(s.Owners.Of(name)) == 0 })
}

// A part is a group's reply to OpHeld or OpStats.
type part struct {
	group string
	held  shard.Table
	reply resp.Value
}

// WriteHeld begins the reply to OpHeld or OpStats. One more value must follow.
func WriteHeld(w *resp.Writer, held shard.Table) {
	encoded, _ := json.Marshal(held) // it holds only strings, integers and booleans
	w.Array(2)
	w.Bulk(encoded)
}

func parsePart(v resp.Value, err error) (p part, _ error) {
	if err != nil {
		return p, err
	}
	if len(v.Elems) != 2 || json.Unmarshal(v.Elems[0].Str, &p.held) != nil || !p.held.Valid() {
		return p, errMalformed
	}
	p.reply = v.Elems[1]
	return p, p.reply.Err()
}

var errSlotsMoving error = &api.SlotDownError{Reason: "Slots are moving between groups too often to cover them all"}

// cover returns the replies of groups that together held every slot exactly once.
func (c *Client) cover(ctx context.Context, caller Caller, args [][]byte) ([]part, error) {
	policy := gather.RetryPolicy{Timeout: c.router.Wait, HoldMoves: c.router.HoldMoves, Err: errSlotsMoving}
	deadline := time.Now().Add(c.router.Wait) // unlike the policy's timeout, it includes the first attempt
	groups := owners                          // at first only these, because a group without slots need not be up
	return gather.Repeat(ctx, policy, func() (parts []part, failure error) {
		var slots []shard.Range
		for _, a := range c.gather(ctx, caller, groups(c.router.state()), args) {
			p, err := parsePart(a.Value, a.err)
			if p.group, failure = a.group, cmp.Or(failure, err); err == nil && len(p.held) > 0 {
				parts, slots = append(parts, p), append(slots, p.held.Ranges()...)
			}
		}
		if groups = allGroups; time.Now().After(deadline) {
			failure = cmp.Or(failure, errSlotsMoving)
		}
		return parts, gather.Check(slots, failure)
	})
}

// flush runs a flush once in each group that has slots. A slot that moves meanwhile could miss it, and a second flush
// would delete later writes, so the outcome is then unknown. The caller has asked the groups to hold their moves.
func (c *Client) flush(ctx context.Context, caller Caller, args [][]byte, w *resp.Writer) error {
	caller.Level = api.Level{}
	before, err := c.cover(ctx, caller, op(OpHeld, number(-1)))
	if err != nil {
		return err
	}
	call := &Call{caller: caller, writes: true, order: []int32{}}
	for _, p := range before {
		call.requests = append(call.requests, request{call: call, slot: -1, group: p.group, args: args})
	}
	if _, err := c.parse(c.Do(ctx, call)); err != nil {
		return err
	}
	after, err := c.cover(ctx, caller, op(OpHeld, number(-1)))
	if err == nil && !slices.EqualFunc(before, after, func(a, b part) bool { return slices.Equal(a.held, b.held) }) {
		err = errors.New("slots have moved meanwhile")
	}
	if err != nil {
		return partlyApplied(err)
	}
	w.OK()
	return nil
}

// randomKey chooses among the groups that have keys, in proportion to their slots.
func (c *Client) randomKey(ctx context.Context, caller Caller, args [][]byte, w *resp.Writer) error {
	parts, err := c.cover(ctx, caller, op(OpHeld, number(-1), args[0]))
	if err != nil {
		return err
	}
	var key []byte
	slots := 0
	for _, p := range parts {
		if n := p.held.Count(); !p.reply.IsNull() {
			if slots += n; rand.IntN(slots) < n {
				key = p.reply.Str
			}
		}
	}
	if slots == 0 {
		w.Null()
	} else {
		w.Bulk(key)
	}
	return nil
}

// scan runs SCAN. It visits the slots in order, and a key has the same cursor in every group, so a cursor names the
// group to ask and survives moves.
func (c *Client) scan(ctx context.Context, caller Caller, args [][]byte, w *resp.Writer) error {
	const end, maxRanges = resp.Slots * fsm.CursorsPerSlot, 16
	cursor, err := strconv.ParseUint(string(args[1]), 10, 64)
	if err != nil {
		return resp.ErrInvalidCursor
	}
	var keys []resp.Value
	// A page that the end of a group's range cuts short is continued, so that a small keyspace takes one call.
	for ranges, cut := 0, true; cut && cursor < end && (cursor == 0 || ranges < maxRanges && len(keys) < scanCount(args)); ranges++ {
		if ranges > maxRanges {
			return errSlotsMoving
		}
		var page []resp.Value
		if page, cursor, cut, err = c.scanRange(ctx, caller, cursor, args); err != nil {
			return err
		}
		keys = append(keys, page...)
	}
	if cursor >= end {
		cursor = 0
	}
	w.Array(2)
	w.Bulk(strconv.AppendUint(nil, cursor, 10))
	w.Array(len(keys))
	for _, key := range keys {
		w.Bulk(key.Str)
	}
	return nil
}

// scanRange reads one page from the owner of the cursor's slot. cut reports that the page ends at a slot which that
// group did not hold.
func (c *Client) scanRange(ctx context.Context, caller Caller, cursor uint64, args [][]byte) (keys []resp.Value, next uint64, cut bool, err error) {
	slot := int(cursor / fsm.CursorsPerSlot)
	scan := append([][]byte{number(slot), args[0], strconv.AppendUint(nil, cursor, 10)}, args[2:]...)
	p, err := parsePart(c.parse(c.Do(ctx, NewCall(caller, slot, op(OpHeld, scan...), false))))
	if err != nil {
		return nil, 0, false, err
	}
	if len(p.reply.Elems) != 2 {
		return nil, 0, false, errMalformed
	}
	last := slot - 1 // if the slot has just left, the cursor is repeated
	for _, r := range p.held.Ranges() {
		if r.Contains(slot) {
			last = r.Last
		}
	}
	next, cut = max(uint64(last+1)*fsm.CursorsPerSlot, cursor), true
	if n, _ := strconv.ParseUint(p.reply.Elems[0].Text(), 10, 64); n != 0 && n < next {
		next, cut = n, false
	}
	return slices.DeleteFunc(p.reply.Elems[1].Elems, func(key resp.Value) bool { return resp.Slot(key.Str) > last }), next, cut, nil
}

// scanCount returns the COUNT of a SCAN.
func scanCount(args [][]byte) int {
	count := 10
	for option := range slices.Chunk(args[2:], 2) {
		if len(option) == 2 && spec.Upper(option[0]) == "COUNT" {
			count, _ = strconv.Atoi(string(option[1]))
		}
	}
	return max(count, 1)
}

// statsTimeout is how long Databases waits for a group to be reachable. Health checks send INFO.
const statsTimeout = time.Second

// Databases returns the statistics of the databases that have keys, over all groups.
func (c *Client) Databases(ctx context.Context, caller Caller) ([]fsm.DBStats, error) {
	ctx, cancel := context.WithTimeout(ctx, statsTimeout)
	defer cancel()
	parts, err := c.cover(ctx, caller, op(OpStats))
	if err != nil {
		return nil, err
	}
	sums := make(map[int]fsm.DBStats)
	for _, p := range parts {
		var databases []fsm.DBStats
		if err := json.Unmarshal(p.reply.Str, &databases); err != nil {
			return nil, errMalformed
		}
		for _, db := range databases {
			sum := sums[db.DB]
			if expires := sum.Expires + db.Expires; expires > 0 {
				sum.AvgTTL += int64(float64(db.AvgTTL-sum.AvgTTL) * float64(db.Expires) / float64(expires))
			}
			sum.DB, sum.Keys, sum.Expires, sum.TimedHashes = db.DB, sum.Keys+db.Keys, sum.Expires+db.Expires, sum.TimedHashes+db.TimedHashes
			sums[db.DB] = sum
		}
	}
	return slices.SortedFunc(maps.Values(sums), func(a, b fsm.DBStats) int { return a.DB - b.DB }), nil
}
