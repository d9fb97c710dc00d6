package eviction

import (
	"context"
	"encoding/binary"
	"errors"
	"math"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/fsm/wire"
)

// Cluster is what an Evictor needs to report accesses to the leader. Its methods are called under
// the Machine's lock, so they must not block.
type Cluster interface {
	Leader() (m system.Member, self, ok bool)
	Used(db int, key []byte)
}

// A Key names a key in a database.
type Key struct {
	DB   int
	Name []byte
}

// usageTopic asks a member for its access statistics. The request is a list of keys, each a
// database, a length and a name, with the numbers as uvarints. The response has usageSize bytes per
// key: the idle time in ticks, little-endian, and the LFU counter.
const (
	usageTopic = "key-usage"
	usageSize  = 5
	noUsage    = math.MaxUint32 // the idle time of a key that the member knows nothing about
)

const (
	// gatherTimeout bounds the wait for the other members' statistics.
	gatherTimeout = time.Second
	// gatherSlack is the difference in ticks below which two idle times count as equal.
	gatherSlack = 10
)

// Join connects the Evictor to the other members. Call it before the Machine runs any command.
func (e *Evictor) Join(c Cluster, q api.Queries) {
	e.cluster, e.queries = c, q
	q.Handle(usageTopic, e.answerUsage)
}

// Gather merges the other members' statistics for keys into this node's, so that OBJECT IDLETIME and
// OBJECT FREQ include the reads that those members served. It skips members that do not answer.
func (e *Evictor) Gather(ctx context.Context, keys []Key) {
	if e.policy.Load().lrm { // every member sees every modification
		return
	}
	var request []byte
	for _, k := range keys {
		request = binary.AppendUvarint(binary.AppendUvarint(request, uint64(k.DB)), uint64(len(k.Name)))
		request = append(request, k.Name...)
	}
	ctx, cancel := context.WithTimeout(ctx, gatherTimeout)
	defer cancel()
	for _, a := range e.queries.AskLive(ctx, usageTopic, request) {
		if a.Err != nil || len(a.Body) != usageSize*len(keys) {
			continue
		}
		for i, k := range keys {
			b := a.Body[usageSize*i:]
			e.merge(hashKey(k.DB, k.Name), binary.LittleEndian.Uint32(b), uint32(b[4]))
		}
	}
}

// merge adopts another member's statistics for a key if they show more use.
func (e *Evictor) merge(h uint64, idle, count uint32) {
	u, at, f := e.access.Load(), e.ticks(e.now()), e.scorer()
	switch {
	case idle == noUsage:
	case f.LFU:
		if m := u.find(h); m == 0 || count > f.decayed(m, at) {
			e.set(h, 0, count, at)
		}
	case uint64(idle)+gatherSlack < uint64(u.idle(h, at)):
		e.set(h, idle, initialCounter, at)
	}
}

var errMalformedRequest = errors.New("malformed request for key usage")

func (e *Evictor) answerUsage(_ context.Context, request []byte) (response []byte, err error) {
	u, at, f := e.access.Load(), e.ticks(e.now()), e.scorer()
	for r := wire.NewCursor(request); r.Len() > 0; {
		db, key := r.Uvarint(), r.Bytes()
		if r.Err() != nil {
			return nil, errMalformedRequest
		}
		h := hashKey(int(db), key)
		found, idle := u.find(h), u.idle(h, at)
		if found == 0 && e.RanksByAccess() { // a mere bound must not affect the choice of victims
			idle = noUsage
		}
		response = append(binary.LittleEndian.AppendUint32(response, idle), byte(f.decayed(found, at)))
	}
	return response, nil
}
