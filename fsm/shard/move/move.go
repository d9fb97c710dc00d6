// Package move serializes the keys of moving slots. A Sender reads them from the source's keyspace, and a
// Receiver stores them in the target's. The package knows nothing of the steps of a move, or of networks.
//
// The payloads of a move form one byte stream, which may be cut anywhere:
//
//	record: frame(header) frame(part)... frame()
//	frame:  length (uvarint), bytes
//	header: type, kindPatch+type or kindDeleted, database (uvarint), deadline (varint), key
//
// The parts are the chunks of a string, or the snapshot encoding of a collection. Such a record replaces its key.
//
// From feature.MoveEdits, a large value that has changed is sent as patch records. Their parts are edits, and
// then keyspace.Patch.Size as a uvarint. A patch record is short, and is applied when it ends.
//
// A Receiver builds a value as its parts arrive, which bounds the work per log entry. A half-built value has no
// snapshot encoding. The replicated state is therefore the bytes of the unfinished record, from which a restored
// replica builds the value again. Until the record ends, the target holds that one value twice. With data
// tiering, a long list, stream or series is therefore sent as an empty value and patch records, and spills as it grows.
package move

import (
	"encoding/binary"

	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp/bigcopy"
)

// kindDeleted takes the place of the type in the record of a deleted key, which has no parts.
const kindDeleted = 0xff

// kindPatch is added to the type in a patch record.
const kindPatch = 0x80

func appendFrame(dst, data []byte) []byte {
	return bigcopy.Append(binary.AppendUvarint(dst, uint64(len(data))), data)
}

func appendHeader(dst []byte, k *keyspace.Exported) []byte {
	buf := [1 + 2*binary.MaxVarintLen64]byte{k.Type}
	if k.Deleted {
		buf[0] = kindDeleted
	} else if k.Base != nil {
		buf[0] += kindPatch
	}
	head := binary.AppendVarint(binary.AppendUvarint(buf[:1], uint64(k.DB)), int64(k.ExpireAt))
	dst = binary.AppendUvarint(dst, uint64(len(head)+len(k.Key)))
	return bigcopy.Append(append(dst, head...), k.Key)
}

// eachPart calls fn with the parts of a value and then with an empty part. It stops at the first error.
func eachPart(it *keyspace.Item, fn func(part []byte) error) (err error) {
	switch {
	case it.Members != nil:
		err = it.Members.Parts(fn)
	case len(it.Value) > 0:
		err = fn(it.Value)
	default:
		it.Long.Each(func(chunk []byte) {
			if err == nil {
				err = fn(chunk)
			}
		})
	}
	if err != nil {
		return err
	}
	return fn(nil)
}
