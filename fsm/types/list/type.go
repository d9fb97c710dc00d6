package list

import (
	"fmt"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/datatype"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/internal/base/dict"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/rdb"
)

// TypeID is the number of the type.
const TypeID keyspace.Type = 1

// Type returns the row of lists in the table of types.
func Type() datatype.Type {
	return datatype.Type{
		Storage: keyspace.Storage{
			ID: TypeID, Name: "list", Inlines: true, Spills: true, Signals: keyspace.SignalStores,
			Configure:        func(s keyspace.Settings) any { return int(s.Setting("list-max-listpack-size")) },
			New:              func(*dict.Workspace) keyspace.Collection { return new(List) },
			NewLoader:        func(*dict.Workspace) keyspace.Loader { return pagedLoader{NewLoader()} },
			NewArrivalLoader: func(*dict.Workspace, int64) keyspace.Loader { return keyspace.AsLoader(NewLoader()) },
			NewValidator:     func(dict.Hasher) keyspace.Validator { return new(Validator) },
		},
		Commands: command.Unblocking(unblocked, commands()),
		Kind:     rdb.List, Restore: restore, Estimate: restoreCosts.Estimate,
	}
}

// nodeLimit returns list-max-listpack-size. Only the commands that expose Redis's layout use it.
func nodeLimit(v *keyspace.View) int { return v.Config(TypeID).(int) }

// unblocked implements Command.Unblocks. A push takes one key followed by the elements.
func unblocked(c *command.Command, args command.Args) int {
	switch {
	case len(c.Keys) == 1:
		return len(args) - 2
	case len(args) > 6: // a move with a count
		return command.ManyClients
	}
	return 1
}

var (
	_ keyspace.Inlinable    = (*List)(nil)
	_ keyspace.Prefetchable = (*List)(nil)
	_ datatype.Describer    = (*List)(nil)
)

// Type implements keyspace.Value.
func (l *List) Type() keyspace.Type { return TypeID }

// Clone implements keyspace.Value.
func (l *List) Clone() keyspace.Value { return l.clone() }

// CloneCost implements keyspace.Value.
func (l *List) CloneCost() (steps, bytes int) { return keyspace.QueueCloneCost(l) }

// Inline implements keyspace.Inlinable. The buffer is a packed page, and the tag is the number of elements.
func (l *List) Inline() (data []byte, tag int, ok bool) { return l.root.joined(), l.n, true }

// OpenInline implements keyspace.Inlinable.
func (l *List) OpenInline(data []byte, tag, _ int) {
	*l = List{root: node{page: page{buf: data, hi: int32(len(data)), n: int32(tag)}}, n: tag, bytes: len(data)}
}

// Patchable implements keyspace.Value.
func (l *List) Patchable() bool { return true }

// Encoding implements datatype.Value. A list has only one representation, so the name is derived from its
// content. In Redis 7.0 every list is a quicklist.
func (l *List) Encoding(v *keyspace.View) string {
	if l.isListpack(v) {
		return "listpack"
	}
	return "quicklist"
}

func (l *List) isListpack(v *keyspace.View) bool {
	return v.ClusterVersion >= feature.Redis72 && rdb.OneNode(nodeLimit(v), func(fn func(element []byte) bool) {
		l.each(func(element []byte) bool { return command.ChargeVisit(v) && fn(element) })
	})
}

// Describe implements datatype.Describer.
func (l *List) Describe(v *keyspace.View) string {
	if l.isListpack(v) {
		return ""
	}
	nodes, size := rdb.ListNodes(nodeLimit(v), l.each)
	return fmt.Sprintf(" ql_nodes:%d ql_avg_node:%.2f ql_listpack_max:%d ql_compressed:0 ql_uncompressed_size:%d",
		nodes, float64(l.Len())/float64(nodes), nodeLimit(v), size)
}

// Digest implements datatype.Value.
func (l *List) Digest(_ *keyspace.View, d *datatype.Digest) {
	d.MixNumber(1) // OBJ_LIST
	l.each(func(element []byte) bool {
		d.Mix(element)
		return true
	})
}

// Rewrite implements command.Rewriter.
func (l *List) Rewrite(t *keyspace.Txn, e keyspace.Entry) {
	command.EmitMembers(t, e, "RPUSH", func(b *command.MemberBatch) { l.each(b.AddOne) })
}

func (l *List) each(fn func(element []byte) bool) { l.Ascend(0, fn) }
