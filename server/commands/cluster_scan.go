package commands

import (
	"cmp"
	"fmt"
	"hash/crc32"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/decimal"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/internal/route"
)

// Valkey's texts.
const (
	errSlotRange     resp.Error = "ERR Invalid or out of range slot"
	errClusterCursor resp.Error = "ERR Invalid cursor"
	errSlotTwice     resp.Error = "ERR SLOT option can only be specified once"
	errSlotMismatch  resp.Error = "ERR Cursor slot mismatch with SLOT argument"
)

var declClusterScan = command{
	Command: spec.Command{
		Name: "CLUSTERSCAN", Syntax: "cursor [MATCH pattern] [COUNT count] [TYPE type] [SLOT slot]",
		Group: spec.Cluster, Kind: spec.Read, Categories: spec.CatKeyspace, Flags: spec.NoScript | spec.NoMulti, Keys: spec.OneKey(spec.NotKey),
		Tips:  []string{"nondeterministic_output", "request_policy:special", "response_policy:special"},
		Since: "9.1.0", Cost: "O(log N + COUNT) for every call, where N is the number of keys in the group",
		Summary: "Iterates over the keys of all groups, and misses none while slots move.",
	},
	run: cmdClusterScan,
}

// clusterScan is a call of CLUSTERSCAN. Its cursor is fingerprint-{tag}-offset: the tag routes the call to the
// slot's owner, and the offset is a position within the slot, which is valid in the cluster with that fingerprint.
type clusterScan struct {
	slots   shard.Range // the slots left to scan; invalid if there are none
	options [][]byte    // for SCAN
	hasSlot bool
	// These come from the cursor.
	fingerprint string
	offset      uint64
}

func cmdClusterScan(s caller, args [][]byte, w *resp.Writer) error {
	c := clusterScan{slots: shard.All()}
	starts := string(args[1]) == "0"
	err := c.parseOptions(args[2:])
	if err == nil && !starts {
		err = c.parseCursor(string(args[1]))
	}
	if err != nil {
		return err
	}
	if starts || !c.slots.Valid() { // any node answers
		c.reply(w, uint64(c.slots.First)*fsm.CursorsPerSlot, nil)
		return nil
	}
	if err := s.slotBarrier(); err != nil {
		return err
	}
	scan := [][]byte{[]byte("SCAN"), []byte("0")} // users who were denied SCAN must not see key names either
	if err := s.Authorize(s.shared.Catalog.Find(scan), scan); err != nil {
		return err
	}
	if _, err := s.AwaitSlot(s.Context(), c.slots.First, false); err != nil {
		return err
	}
	return c.read(s, w)
}

func (c *clusterScan) parseOptions(args [][]byte) error {
	matching := shard.All()
	for option := range slices.Chunk(args, 2) {
		if len(option) < 2 {
			return resp.ErrSyntax
		}
		switch n, isNumber := decimal.ParseInt(option[1]); spec.Upper(option[0]) {
		case "SLOT":
			if c.hasSlot {
				return errSlotTwice
			}
			if !isNumber || n < 0 || n >= resp.Slots {
				return errSlotRange
			}
			c.slots, c.hasSlot = shard.Range{First: int(n), Last: int(n)}, true
			continue
		case "COUNT":
			if !isNumber {
				return resp.ErrNotInteger
			}
			if n < 1 {
				return resp.ErrSyntax
			}
		case "MATCH":
			matching = route.PatternSlots(option[1])
		case "TYPE":
		default:
			return resp.ErrSyntax
		}
		c.options = append(c.options, option...)
	}
	c.slots = shard.Range{First: max(c.slots.First, matching.First), Last: min(c.slots.Last, matching.Last)}
	return nil
}

func (c *clusterScan) parseCursor(cursor string) error {
	fingerprint, rest, _ := strings.Cut(cursor, "-{")
	_, digits, _ := strings.Cut(rest, "}-")
	offset, err := strconv.ParseUint(digits, 10, 64)
	switch slot := resp.Slot(cursor); {
	case err != nil || offset >= fsm.CursorsPerSlot:
		return errClusterCursor
	case c.hasSlot && c.slots.Valid() && slot != c.slots.First:
		return errSlotMismatch
	case slot >= c.slots.First:
		c.slots.First, c.fingerprint, c.offset = slot, fingerprint, offset
	}
	return nil
}

// read runs SCAN, and truncates its result at the first slot that the group did not hold during the read.
func (c *clusterScan) read(s caller, w *resp.Writer) error {
	cluster := s.shared.Machine.ClusterID()
	if state := s.shared.Machine.Shards(); state != nil {
		cluster = state.Cluster
	}
	if own := strconv.FormatUint(uint64(crc32.ChecksumIEEE([]byte(cluster))), 36); c.fingerprint != own {
		c.fingerprint, c.offset = own, 0
	}
	from, out := uint64(c.slots.First)*fsm.CursorsPerSlot+c.offset, resp.NewWriter(2, nil)
	held, err := s.shared.Machine.ReadHeld(int(s.DB.Load()), append([][]byte{[]byte("SCAN"), strconv.AppendUint(nil, from, 10)}, c.options...), out)
	if err != nil {
		return err
	}
	page, err := resp.Parse(out.Bytes())
	if err = cmp.Or(err, page.Err()); err != nil {
		return err
	}
	last := c.slots.First - 1 // if the slot has just left, the client repeats the cursor
	for _, r := range held.Ranges() {
		if r.Contains(c.slots.First) {
			last = min(r.Last, c.slots.Last)
		}
	}
	next := max(uint64(last+1)*fsm.CursorsPerSlot, from)
	if n, _ := decimal.ParseInt(page.Elems[0].Str); n != 0 {
		next = min(next, uint64(n))
	}
	c.reply(w, next, slices.DeleteFunc(page.Elems[1].Elems, func(key resp.Value) bool { return resp.Slot(key.Str) > last }))
	return nil
}

// reply writes a page. next is a cursor of SCAN.
func (c *clusterScan) reply(w *resp.Writer, next uint64, keys []resp.Value) {
	w.Array(2)
	if slot := int(next / fsm.CursorsPerSlot); slot > c.slots.Last {
		w.BulkString("0")
	} else {
		w.BulkString(fmt.Sprintf("%s-{%d}-%d", cmp.Or(c.fingerprint, "0"), slotTags()[slot], next%fsm.CursorsPerSlot))
	}
	w.Array(len(keys))
	for _, key := range keys {
		w.Bulk(key.Str)
	}
}

// slotTags has, for each slot, a number that hashes to it.
var slotTags = sync.OnceValue(func() []int {
	tags := make([]int, resp.Slots)
	for n, missing := 1, len(tags); missing > 0; n++ {
		if slot := resp.Slot(strconv.Itoa(n)); tags[slot] == 0 {
			tags[slot] = n
			missing--
		}
	}
	return tags
})
