package commands

import (
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/rdb"
)

var listCodec = dumpCodec{kind: rdb.List, dump: dumpList, make: restoreList}

func dumpList(v *keyspace.View, key []byte) []byte {
	l, _, _ := keyspace.Find[keyspace.ListValue](v, key)
	return rdb.ListPayload(v.Memory, v.Limits().ListNode, func(fn func(element []byte) bool) { l.Ascend(0, fn) })
}

func restoreList(t *keyspace.Txn, o *rdb.Object) restorer {
	l := t.NewList()
	add := func() bool {
		for _, element := range o.Items {
			l.PushBack(element)
		}
		return true
	}
	return restorer{add, func() keyspace.Collection { return l }}
}
