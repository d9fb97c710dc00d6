package list

import (
	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/datatype"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/rdb"
)

// Dump implements datatype.Value.
func (l *List) Dump(v *keyspace.View) []byte { return rdb.ListPayload(v.Memory, nodeLimit(v), l.each) }

// Save implements datatype.Value.
func (l *List) Save(f *rdb.File, key rdb.Key, _ datatype.Saving) { f.List(key, l.Len(), l.each) }

var restoreCosts = datatype.ItemCosts{Steps: command.LookupSteps, MaxOverhead: 16, Size: TightCost}

func restore(t *keyspace.Txn, o *rdb.Object) datatype.Restorer {
	l := new(List)
	add := func() bool {
		for _, element := range o.Items {
			l.PushBack(element)
		}
		return true
	}
	return datatype.Restorer{Add: add, Done: func() datatype.Value { return l }}
}
