package rdb

import (
	"bytes"
	"io"
	"math"
	"testing"
)

var testModule = ModuleType{Name: "Test-mod_", Version: 1023}

func writeTestModule(w ModuleWriter) {
	w.Uint(math.MaxUint64)
	w.Float(-1.5)
	w.Double(math.Pi)
	w.Bytes(bytes.Repeat([]byte("compressible"), 100))
}

// readTestModule reports whether payload holds what writeTestModule writes.
func readTestModule(payload []byte) bool {
	return DecodeParts(nil, payload, func(o *Object) bool {
		r := o.Module.Reader(nil)
		return o.Kind == Module && o.Module.ModuleType == testModule &&
			r.Uint() == math.MaxUint64 && r.Float() == -1.5 && r.Double() == math.Pi && len(r.Bytes()) == 1200 && r.End()
	}) == nil
}

func TestModulePayload(t *testing.T) {
	payload := ModulePayload(nil, testModule, writeTestModule)
	if Check(payload) != nil || !readTestModule(payload) {
		t.Fatalf("cannot read %q", payload)
	}
	body := payload[:len(payload)-footerSize]
	for n := range len(body) {
		if readTestModule(Seal(bytes.Clone(body[:n]), Version)) {
			t.Errorf("the first %d of %d bytes were accepted", n, len(body))
		}
	}
	if readTestModule(Seal(append(bytes.Clone(body), 0), Version)) {
		t.Error("a trailing byte was accepted")
	}
	if got, err := Convert(Seal(bytes.Clone(body), versionRedis88), Redis70, false); err != nil || !bytes.Equal(got, payload) {
		t.Errorf("converted for Redis 7.0: got %q, %v, want %q", got, err, payload)
	}
}

func TestModuleTypeID(t *testing.T) {
	const id = 0x45e25238df912c03
	if want := (ModuleType{"ReJSON-RL", 3}); moduleTypeOf(id) != want || want.id() != id {
		t.Errorf("got %v and %#x, want %v and %#x", moduleTypeOf(id), want.id(), want, uint64(id))
	}
}

func TestModuleValuesAreForeignUnlessNamed(t *testing.T) {
	var file bytes.Buffer
	f := NewFile(&file, Oldest, false)
	f.Module(Key{Name: []byte("k")}, testModule, writeTestModule)
	if _, err := f.Close(); err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]RecordType{testModule.Name: Value, "otherType": Foreign} {
		r, err := NewReader(bytes.NewReader(file.Bytes()), name)
		if err != nil {
			t.Fatal(err)
		}
		fromFile, err := r.Next()
		if err != nil {
			t.Fatal(err)
		}
		inspected, err := Inspect(ModulePayload(nil, testModule, writeTestModule), name)
		if err != nil {
			t.Fatal(err)
		}
		for _, rec := range []*Record{fromFile, inspected} {
			if rec.What != want || want == Value && (!readTestModule(rec.Value) || rec.Size != int64(len(rec.Value))) {
				t.Errorf("with support for %s: got %+v", name, rec)
			}
		}
		if _, err := r.Next(); err != io.EOF {
			t.Errorf("with support for %s: got %v after the key, want EOF", name, err)
		}
	}
}

// A backup may hold a document whose text is longer than any command.
func TestLongModuleStringDecodesOffline(t *testing.T) {
	head := appendLength(appendLength(appendLength([]byte{formModule}, ModuleType{Name: "ReJSON-RL", Version: 3}.id()), moduleString), MaxValue+1)
	payload := make([]byte, len(head)+MaxValue+1+1+footerSize) // its pages stay untouched
	copy(payload, head)
	read := func(o *Object) bool {
		r := o.Module.Reader(nil)
		return len(r.Bytes()) == MaxValue+1 && r.End()
	}
	if err := DecodeUnlimited(payload, read); err != nil {
		t.Errorf("offline: %v", err)
	}
	if err := DecodeParts(nil, payload, read); err == nil {
		t.Error("a command's payload may hold a string above MaxValue")
	}
}
