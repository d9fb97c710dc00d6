package entry

import (
	"cmp"
	"encoding/binary"
	"hash/fnv"
	"slices"

	"github.com/raftkv/raftkv/fsm/feature"
)

// Receivers records how many subscriptions matched a channel name when the leader built the entry.
type Receivers struct {
	// Hash is the hash of the name. The name itself is not stored, because it is among the entry's arguments.
	Hash uint64
	// Channel is the reply to PUBLISH, and Shard the reply to SPUBLISH.
	Channel, Shard uint32
}

// ReceiversSize is an upper bound on the encoded size of one Receivers.
const ReceiversSize = 8 + 2*binary.MaxVarintLen32

// CountsReceivers reports whether the batch's version can record receivers.
func (b *Batch) CountsReceivers() bool { return b.Version >= feature.ScriptReceivers }

// SetReceivers records that names[i] has channel[i] receivers as a channel, and shard[i] as a shard channel.
func (b *Batch) SetReceivers(names [][]byte, channel, shard []int) {
	b.Receivers = make([]Receivers, len(names))
	for i, name := range names {
		b.Receivers[i] = Receivers{hashChannel(name), uint32(channel[i]), uint32(shard[i])}
	}
	slices.SortFunc(b.Receivers, func(x, y Receivers) int { return cmp.Compare(x.Hash, y.Hash) })
}

// ReceiversOf returns the reply to PUBLISH or SPUBLISH in a script. For a channel that the entry has no record of, it
// is 1 if the cluster may have any subscriber.
func (b *Batch) ReceiversOf(shard bool, channel []byte) int64 {
	if !b.MayHaveSubscribers() {
		return 0
	}
	if !b.hasReceivers() || len(channel) > MaxCountedName {
		return 1
	}
	i, found := slices.BinarySearchFunc(b.Receivers, hashChannel(channel), func(r Receivers, hash uint64) int {
		return cmp.Compare(r.Hash, hash)
	})
	switch {
	case !found:
		return 1
	case shard:
		return int64(b.Receivers[i].Shard)
	}
	return int64(b.Receivers[i].Channel)
}

// MaxCountedName is the length of the longest name whose receivers an entry records.
const MaxCountedName = 1024

func (b *Batch) hasReceivers() bool { return len(b.Receivers) > 0 && b.CountsReceivers() }

func hashChannel(name []byte) uint64 {
	h := fnv.New64a()
	h.Write(name)
	return h.Sum64()
}

func appendReceivers(dst []byte, rs []Receivers) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(rs)))
	for _, r := range rs {
		dst = binary.LittleEndian.AppendUint64(dst, r.Hash)
		dst = binary.AppendUvarint(binary.AppendUvarint(dst, uint64(r.Channel)), uint64(r.Shard))
	}
	return dst
}

func (d *decoder) receivers() (rs []Receivers) {
	for range d.Count() {
		r := Receivers{Hash: d.Uint64(), Channel: uint32(d.Uvarint()), Shard: uint32(d.Uvarint())}
		if d.Err() != nil {
			break
		}
		rs = append(rs, r)
	}
	return rs
}
