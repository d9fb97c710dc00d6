package shipper

import (
	"bytes"
	"testing"

	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/server/backup/archive"
)

func TestTailLeavesDataInTheLog(t *testing.T) {
	const nodeMemory, entries, compacted = 32 << 20, 100, 90
	data := func(index uint64) []byte { return bytes.Repeat([]byte{byte(index)}, 100<<10) }
	tail := NewTail(fsm.New())
	tail.UseLog(func(index uint64) ([]byte, error) {
		if index == compacted {
			return nil, nil
		}
		return data(index), nil
	}, nodeMemory)
	held := 0
	for i := range uint64(entries) {
		tail.Append(fsm.Position{Index: i + 1}, new(entry.Batch), data(i+1))
		held += len(tail.items[i].Data)
	}
	if held > nodeMemory/memoryDivisor {
		t.Errorf("the tail holds %d bytes", held)
	}
	var last archive.Point
	for {
		s, err := tail.segment("c", last)
		if must(t, err); s == nil {
			break
		}
		if size := len(s.Encode()); size > nodeMemory/memoryDivisor {
			t.Errorf("a segment has %d bytes", size)
		}
		for _, e := range s.Entries {
			if !bytes.Equal(e.Data, data(last.Index+1)) {
				t.Fatalf("entry %d has the wrong data", e.Index)
			}
			last = e.Point
		}
		tail.trim(last.Index)
	}
	if last.Index < compacted-10 || tail.Oldest() != compacted+1 {
		t.Errorf("archived up to %d, and the tail starts at %d; want a gap that ends at %d", last.Index, tail.Oldest(), compacted)
	}
}
