package snapshot

import (
	"errors"
	"fmt"
	"math"

	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp/bigcopy"
)

// keyDecoder decodes the keys of a database section into a Run.
type keyDecoder struct {
	*chunkReader
	run     keyspace.Run
	db      int
	counter uint64 // the highest valid key version
	discard bool   // run is a validator
	thin    bool   // keys may refer to cold files

	loading   keyspace.Loader // of the collection whose parts are being read, or nil
	finishing bool            // run is about to build its indexes

	item      keyspace.Item
	stub      keyspace.Stub
	key, text []byte // buffers for the current key, and for data that spans chunks
}

// block decodes keys up to the end of the current block.
func (d *keyDecoder) block() {
	for d.more() {
		d.next()
	}
}

// next decodes one key.
func (d *keyDecoder) next() {
	it := &d.item
	*it = keyspace.Item{Type: d.byte()}
	known := byte(flagExpiry | flagWall)
	if d.thin {
		known |= flagStub | flagPaged
	}
	flags := d.knownFlags(known, "key")
	it.Version = d.uvarint()
	if flags&(flagExpiry|flagWall) != 0 {
		d.deadline(it, flags)
	}
	// Copy the key, because reading the value may overwrite the chunk buffer.
	d.key = bigcopy.Append(d.key[:0], d.bytes(&d.text))
	it.Key = d.key
	err := d.value(it, flags)
	switch {
	case d.err != nil || err != nil:
	case it.Version > d.counter:
		err = errors.New("version exceeds the version counter")
	default:
		err = d.run.Add(it)
	}
	if err != nil {
		const shown = 200
		d.corrupt(fmt.Sprintf("key %q in database %d: %v", it.Key[:min(len(it.Key), shown)], d.db, err))
	}
}

func (d *keyDecoder) deadline(it *keyspace.Item, flags byte) {
	at := d.uvarint()
	if at > math.MaxInt64 || flags&flagExpiry == 0 {
		d.corrupt("invalid key deadline")
		return
	}
	it.ExpireAt = keyspace.Deadline(at)
	if flags&flagWall != 0 {
		it.ExpireAt = keyspace.ByWall(int64(at))
	}
}

// value reads an item's value. Long strings and collection members are streamed to their final
// location.
//
// Command size limits do not apply, because a serialized part of a collection also holds lengths
// and may span several arguments. A bogus length is harmless, because memory is allocated only as
// data arrives.
func (d *keyDecoder) value(it *keyspace.Item, flags byte) error {
	switch {
	case flags&flagStub != 0:
		d.stub, it.Stub = d.readStub(), &d.stub
		return nil
	case flags&flagPaged != 0:
		return d.pagedCollection(it)
	case keyspace.Type(it.Type) != keyspace.String:
		return d.collection(it)
	}
	switch n := d.length(); {
	case n <= keyspace.InlineMax:
		it.Value = d.readN(n, &d.text)
	case d.discard:
		d.skip(n)
	default:
		long := keyspace.NewLongString(int(n))
		d.stream(n, long.Append)
		it.Long = long.Text()
	}
	return nil
}

// collection reads parts up to the empty terminator.
func (d *keyDecoder) collection(it *keyspace.Item) error {
	load, err := d.run.Loader(keyspace.Type(it.Type))
	for d.loading = load; err == nil; {
		part := d.bytes(&d.text)
		if len(part) == 0 { // also after an error
			break
		}
		err = load.Add(part)
	}
	if d.loading = nil; err == nil && d.reserveLarge(keyspace.IndexMemory(load)) {
		it.Members, err = load.Done()
	}
	return err
}
