//go:build nightly

package fsm

import (
	"bytes"
	"encoding/binary"
	"testing"

	"github.com/raftkv/raftkv/fsm/rdb"
	"github.com/raftkv/raftkv/fsm/system"
)

// The fields have expired, so the test needs little memory.
func TestOfflineMachineAcceptsOversizedPayload(t *testing.T) {
	const hashWithTimes, size = 24, 256 << 10
	const fields = rdb.MaxDecoded/size + 2
	payload := binary.LittleEndian.AppendUint64([]byte{hashWithTimes}, 1)
	payload = binary.BigEndian.AppendUint32(append(payload, 0x80), fields)
	payload = append(payload, bytes.Repeat(appendZeros([]byte{1, 1, 'f'}, size), fields)...)
	m, err := Bootstrap("test", system.Member{ID: "a"})
	if err != nil {
		t.Fatal(err)
	}
	r := newRig(t)
	r.m = m
	r.want("RESTORE", r.restoreBody(payload), "+OK")
}
