package rdb

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"testing"
)

func TestLongStringPayload(t *testing.T) {
	const chunk = 16 << 10
	noise := make([]byte, 20*chunk+3)
	_, _ = rand.NewChaCha8([32]byte{}).Read(noise)
	for _, tt := range []struct {
		name       string
		value      []byte
		compressed bool
	}{
		{"noise", noise, false},
		{"zeros", make([]byte, 20*chunk+1), true},
		{"zeros with noise between", slices.Concat(make([]byte, 20*chunk), noise[:2*chunk], make([]byte, 3)), true},
		{"half noise", slices.Concat(make([]byte, 20*chunk), noise), false},
	} {
		payload := slices.Concat(LongStringPayload(nil, slices.Collect(slices.Chunk(tt.value, chunk)))...)
		if got := len(payload) < len(tt.value); got != tt.compressed {
			t.Errorf("%s: compressed is %v, want %v", tt.name, got, tt.compressed)
		}
		if n, ok := StringLen(payload); !ok || n != len(tt.value) {
			t.Errorf("%s: StringLen = %d, %v, want %d", tt.name, n, ok, len(tt.value))
		}
		o, err := Decode(payload, MaxValue)
		if Check(payload) != nil || err != nil || !bytes.Equal(o.Items[0], tt.value) {
			t.Errorf("%s: the payload does not hold the value: %v, %v", tt.name, Check(payload), err)
		}
	}
}
