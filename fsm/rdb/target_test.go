package rdb

import (
	"bytes"
	"errors"
	"reflect"
	"slices"
	"strings"
	"testing"
)

func TestTargets(t *testing.T) {
	for name, want := range map[string]string{
		"": "REDIS0012", "redis-7.0": "REDIS0010", "redis-7.2": "REDIS0011", "redis-7.4": "REDIS0012", "redis-8": "REDIS0012",
		"valkey-7.2": "REDIS0011", "valkey-8": "REDIS0011", "Valkey-9": "VALKEY080", "valkey-9.0": "VALKEY080", "redis-8.0": "REDIS0012",
	} {
		target, err := ParseTarget(name)
		var b bytes.Buffer
		_, _ = NewFile(&b, target, true).Close()
		if err != nil || !strings.HasPrefix(b.String(), want) || target.HoldsFieldExpiry() != (want > "REDIS0011") || name != "" && !strings.EqualFold(target.String(), name) {
			t.Errorf("%q: %s writes %q, %v", name, target, b.Bytes(), err)
		}
	}
	if _, err := ParseTarget("redis-6"); err == nil || !strings.Contains(err.Error(), "redis-7.0, redis-7.2") {
		t.Errorf("got %v", err)
	}
}

// TestDecodePartsBudget checks that a small payload cannot expand without limit.
func TestDecodePartsBudget(t *testing.T) {
	var zeros compressor
	megabyte := (&writer{}).withString(zeros.compress(make([]byte, 1<<20)), 1<<20)
	payload := Seal(append([]byte{formList, 9}, bytes.Repeat(megabyte, 9)...), Version)
	for limit, want := range map[int64]error{10 << 20: nil, 5 << 20: ErrTooLarge} {
		r := &reader{budget: partBudget, parts: &parts{budget: limit, perPart: partBudget, fn: func(o *Object) bool { return len(o.Items) == 1 }}}
		if _, err := r.payload(payload); err != want {
			t.Errorf("with a budget of %d: %v", limit, err)
		}
	}
}

// FuzzConvert checks that a value decodes the same whole, in parts and after conversion for each
// target, and that a Reader finds its end.
func FuzzConvert(f *testing.F) {
	for _, body := range samples() {
		f.Add(body, false)
	}
	f.Add([]byte("\xf3\x01meta\x02\x05\x00\x00\x01v"), false)
	f.Add([]byte("\x16\x02\x01a\x011\xff\xff\xff\xff\xff\xff\xff\xff\x01b\x012\x05\x00\x00\x00\x00\x00\x00\x00"), true)
	f.Add([]byte("\x00\xc3\x00\x00"), true) // an empty string, compressed
	f.Fuzz(func(t *testing.T, body []byte, valkey bool) {
		payload := Seal(bytes.Clone(body), map[bool]uint16{false: versionRedis88, true: versionValkey9}[valkey])
		rec, unframed := Inspect(payload)
		o, err := Decode(payload, 1<<20)
		if err != nil {
			return
		}
		if unframed != nil || rec.Kind != o.Kind {
			t.Fatalf("a %s is framed as %+v, %v", o.Kind, rec, unframed)
		}
		var items [][]byte
		err = DecodeParts(nil, payload, func(part *Object) bool { items = append(items, part.Items...); return true })
		if err != nil || !slices.EqualFunc(items, o.Items, bytes.Equal) {
			t.Fatalf("in parts: %q, %v", items, err)
		}
		for target := range redis88 {
			converts(t, payload, o, target)
		}
	})
}

func converts(t *testing.T, payload []byte, o *Object, target Target) {
	timed := slices.ContainsFunc(o.Expires, func(at int64) bool { return at != 0 })
	if _, err := Convert(payload, target, false); errors.Is(err, ErrFieldExpiry) != (timed && !target.HoldsFieldExpiry()) {
		t.Fatalf("for %s: %v", target, err)
	}
	converted, err := Convert(payload, target, true)
	if err != nil {
		t.Fatalf("for %s: %v", target, err)
	}
	got := roundTrip(t, converted)
	version := versionOf(converted)
	target = target.forStream(o.Stream)
	refs := target == redis88
	if version > target.version(true) || !refs && !target.canLoad(formIn(converted[0], version)) {
		t.Fatalf("%s gets form %d in version %d", target, converted[0], version)
	}
	same := got.Kind == o.Kind && slices.EqualFunc(got.Items, o.Items, bytes.Equal) && slices.Equal(got.Scores, o.Scores)
	if timed && target.HoldsFieldExpiry() {
		same = same && slices.Equal(got.Expires, o.Expires)
	}
	if o.Kind == Stream && target.streamForm() >= formStream3 {
		groups := slices.Clone(o.Stream.Groups)
		for i := 0; i < len(groups) && !refs; i++ {
			groups[i].Released, groups[i].Placeholder = nil, false
		}
		same = same && got.Stream.StreamHead == o.Stream.StreamHead && reflect.DeepEqual(got.Stream.Groups, groups)
	}
	if refs && o.Stream.Idempotency != nil {
		same = same && reflect.DeepEqual(got.Stream.Idempotency, o.Stream.Idempotency)
	}
	if !same {
		t.Fatalf("for %s, %+v became %+v", target, o, got)
	}
}
