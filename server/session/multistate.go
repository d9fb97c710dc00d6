package session

import (
	"bytes"
	"context"
	"slices"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/resp/request"
	"github.com/raftkv/raftkv/server/conn"
	"github.com/raftkv/raftkv/server/internal/route"
)

// largeTransactionBytes is the size above which a transaction counts against largeCommandBudget.
const largeTransactionBytes = 1 << 20

// queueMemory accounts for the commands that a client has queued since MULTI.
type queueMemory struct {
	conn.Gauge                       // counts them among the client's buffers
	reservation *request.Reservation // in largeCommandBudget; nil without a connection
	reserved    bool                 // the transaction is large, and is charged to reservation
}

// reserve waits until the transaction may grow to size bytes. It returns an error if the node lacks the memory.
func (q *queueMemory) reserve(client context.Context, size int64) error {
	if size <= largeTransactionBytes {
		return nil
	}
	if !q.reservation.Await(client, size, size) {
		return route.NoMemory(q.reservation.Oversized())
	}
	q.reserved = true
	return nil
}

// pin protects a complete transaction from eviction. It returns false if the client was evicted already.
func (q *queueMemory) pin() bool { return !q.reserved || q.reservation.Pin() }

// detach returns the reservation of a large transaction, or nil. The caller must release it once the transaction has run.
func (q *queueMemory) detach() *request.Reservation {
	if !q.reserved {
		return nil
	}
	q.reserved = false
	return q.reservation
}

func (q *queueMemory) release() {
	if q.reserved {
		q.reservation.Resize(0)
	}
	q.reserved = false
	q.Set(0)
}

// A watchSet holds the keys that a client watches, each with the version that it had then.
type watchSet struct {
	keys   []api.Watch
	memory conn.Gauge
}

// add watches the keys of database db that are not watched yet.
func (ws *watchSet) add(db int, keys [][]byte, versions []uint64) {
	earlier := ws.keys
	for i, key := range keys {
		if !slices.ContainsFunc(earlier, func(w api.Watch) bool { return w.DB == db && bytes.Equal(w.Key, key) }) {
			ws.keys = append(ws.keys, api.Watch{DB: db, Key: bytes.Clone(key), Version: versions[i]})
			ws.memory.Set(ws.memory.Bytes() + watchOverhead + len(key))
		}
	}
}

func (ws *watchSet) clear() {
	ws.keys = nil
	ws.memory.Set(0)
}
