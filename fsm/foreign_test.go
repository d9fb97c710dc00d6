package fsm

import (
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/rdb"
)

func TestKeyLockingFlagNeedsItsVersion(t *testing.T) {
	const refused = "-ERR Unexpected flag in script shebang: allow-key-locking"
	text := []byte("#!lua flags=no-writes,allow-key-locking\nreturn 1")
	for _, version := range []uint64{feature.KeyLocking - 1, feature.KeyLocking} {
		r := rigAt(t, version)
		for _, args := range [][][]byte{{[]byte("EVAL"), text, []byte("0")}, append(words("SCRIPT LOAD"), text)} {
			got := r.apply(entry.Proposal{Commands: []entry.Command{{Args: args}}})[0]
			if version < feature.KeyLocking && got != refused || version == feature.KeyLocking && strings.HasPrefix(got, "-") {
				t.Errorf("version %d, %s: got %s", version, args[0], got)
			}
		}
		if r.copy().Digest() != r.m.Digest() {
			t.Errorf("version %d: a snapshot loads as another state", version)
		}
	}
}

func TestOldestModuleEncodingsNeedVersion14(t *testing.T) {
	document := rdb.ModulePayload(nil, rdb.ModuleType{Name: "ReJSON-RL"}, func(w rdb.ModuleWriter) {
		const array, float = 64, 4
		w.Uint(array)
		w.Uint(1000)
		for i := range 1000 {
			w.Uint(float)
			w.Double(float64(i) / 7)
		}
	})
	filter := rdb.ModulePayload(nil, rdb.ModuleType{Name: "MBbloom--", Version: 1}, func(w rdb.ModuleWriter) {
		w.Uint(0) // items
		w.Uint(1) // layers
		w.Uint(13)
		w.Double(0.01)
		w.Uint(7)
		w.Double(9.585)
		w.Uint(0) // bits
		w.Uint(7) // their logarithm
		w.Bytes(make([]byte, 16))
		w.Uint(0)
	})
	for i, payload := range [][]byte{document, filter} {
		if old, now := rigAt(t, 13).restore("k", payload), rigAt(t, 14).restore("k", payload); old || !now {
			t.Errorf("payload %d: accepted in version 13: %t, and in 14: %t", i, old, now)
		}
	}
}
