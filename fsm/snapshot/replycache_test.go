package snapshot

import (
	"bytes"
	"encoding/hex"
	"errors"
	"testing"

	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/replycache"
	"github.com/raftkv/raftkv/fsm/system"
)

// TestSessionEncoding pins the bytes of the sessions section, and reads them back.
func TestSessionEncoding(t *testing.T) {
	state, err := system.NewState("u", 6, nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	m, name := new(replycache.Store), replycache.NameOf([]byte("u"), []byte("k"))
	m.Fence(5)
	m.Open(7, []byte("u"), 2, 1)
	m.Put(7, 4, replycache.Reply{Checksum: 9, Text: []byte("r")})
	m.PutRequest(name, replycache.Reply{Checksum: 8, Text: []byte("s")}, 0)
	s := &Frozen{System: state, Keys: keyspace.New(allTypes, state.HashKey()).Snapshot(), ReplyCache: m.Freeze()}
	checkForm(t, s, []string{
		"01 01 07000000 06 0175 00 00 00 00",
		"02 01 01000000 00",
		"0d 01 6b000000" + "09 01 0000000000000005" +
			"22 02 0000000000000007 0000000000000002 0000000000000003 0000000000000000 75" +
			"1a 03 0000000000000007 0000000000000004 0000000000000009 72" +
			"22 04" + hex.EncodeToString(name[:]) + "000000000036ee80 0000000000000008 73",
		"00 01 00000000",
	})
	data := write(t, s)
	l, err := readAll(bytes.NewReader(data))
	if err != nil {
		t.Fatal(err)
	}
	if s.ReplyCache = l.ReplyCache.Freeze(); !bytes.Equal(write(t, s), data) {
		t.Error("the snapshot does not round-trip")
	}
}

func TestBrokenSessionsAreRefused(t *testing.T) {
	section := func(payload ...byte) part { return part{secDedup, flagLast, payload} }
	for name, parts := range map[string][]part{
		"twice":                     {goodHeader, section(), section(), goodEnd},
		"an empty part":             {goodHeader, section(0), goodEnd},
		"a part that is cut off":    {goodHeader, section(2, 2, 0), goodEnd},
		"a reply without a session": {goodHeader, section(append([]byte{25, 3}, bytes.Repeat([]byte{1}, 24)...)...), goodEnd},
	} {
		if _, err := readAll(bytes.NewReader(build(parts...))); !errors.Is(err, ErrCorrupt) {
			t.Errorf("%s: got error %v", name, err)
		}
	}
}
