package agefile

import (
	"bytes"
	"errors"
	"io"
	"os"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/raftkv/raftkv/cluster/keyring"
	"github.com/raftkv/raftkv/server/backup/store"
)

// content spans several of age's chunks.
var content = bytes.Repeat([]byte("marker"), 30_000)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func newKeys(t *testing.T) *keyring.Keyring {
	keys, err := keyring.Ephemeral()
	must(t, err)
	return keys
}

func encrypted(t *testing.T, keys *keyring.Keyring) []byte {
	var out bytes.Buffer
	must(t, Write(&out, keys, func(w io.Writer) error { _, err := w.Write(content); return err }))
	return out.Bytes()
}

func TestStore(t *testing.T) {
	ctx, dir := t.Context(), store.Dir{Path: t.TempDir()}
	for _, keys := range []*keyring.Keyring{nil, newKeys(t)} {
		s := NewStore(dir, keys)
		must(t, s.Put(ctx, "put", content))
		out, err := s.Create(ctx, "created", 0)
		must(t, err)
		_, err = out.Write(content)
		must(t, errors.Join(err, out.Commit()))
		for _, name := range []string{"put", "created"} {
			stored, err := os.ReadFile(dir.Location(name))
			must(t, err)
			h, err := ReadHeader(bytes.NewReader(stored))
			if err != nil || h.Key != keys.Primary() || bytes.Contains(stored, []byte("marker")) != (keys == nil) {
				t.Errorf("%s with keys %v: got the header %+v, %v", name, keys, h, err)
			}
			in, size, err := s.Open(ctx, name)
			must(t, err)
			got, err := io.ReadAll(in)
			if in.Close(); err != nil || !bytes.Equal(got, content) || size != int64(len(stored)) {
				t.Errorf("%s with keys %v: read %d bytes of %d, %v", name, keys, len(got), size, err)
			}
		}
	}
}

func TestErrorsAreDistinct(t *testing.T) {
	keys, errIO := newKeys(t), errors.New("input/output error")
	file := encrypted(t, keys)
	flipped := bytes.Clone(file)
	flipped[len(file)/2] ^= 1
	failAfter := func(n int) io.Reader { return io.MultiReader(bytes.NewReader(file[:n]), iotest.ErrReader(errIO)) }
	for name, tt := range map[string]struct {
		in   io.Reader
		keys *keyring.Keyring
		want error // nil for a missing key
	}{
		"no key":                {bytes.NewReader(file), nil, nil},
		"another key":           {bytes.NewReader(file), newKeys(t), nil},
		"flipped bit":           {bytes.NewReader(flipped), keys, ErrDamaged},
		"truncated header":      {bytes.NewReader(file[:50]), keys, ErrDamaged},
		"last chunk missing":    {bytes.NewReader(file[:len(file)-len(content)%(64<<10)-16]), keys, ErrDamaged},
		"failure at the start":  {failAfter(5), keys, errIO},
		"failure in the header": {failAfter(50), keys, errIO},
		"failure in a chunk":    {failAfter(100_000), keys, errIO},
	} {
		r, err := NewReader(tt.in, tt.keys)
		if err == nil {
			_, err = io.Copy(io.Discard, r)
		}
		switch {
		case IsMissingKey(err) != (tt.want == nil), errors.Is(err, ErrDamaged) != (tt.want == ErrDamaged), errors.Is(err, errIO) != (tt.want == errIO):
			t.Errorf("%s: got %v, want %v", name, err, tt.want)
		case tt.want == nil && !strings.Contains(err.Error(), string(keys.Primary())):
			t.Errorf("%s: %v does not name the key", name, err)
		}
	}
}

func TestRewind(t *testing.T) {
	for _, keys := range []*keyring.Keyring{nil, newKeys(t)} {
		in := bytes.NewReader(append([]byte("x"), encrypted(t, keys)...))
		_, _ = in.ReadByte()
		r, err := NewReader(in, keys)
		must(t, err)
		for range 2 {
			got, err := io.ReadAll(r)
			if at, _ := r.Seek(0, io.SeekCurrent); err != nil || !bytes.Equal(got, content) || at != int64(len(content)) {
				t.Fatalf("keys %v: read %d bytes up to %d, %v", keys, len(got), at, err)
			}
			_, err = r.Seek(0, io.SeekStart)
			must(t, err)
		}
		r, err = NewReader(bytes.NewBuffer(encrypted(t, keys)), keys)
		must(t, err)
		if _, err := r.Seek(0, io.SeekCurrent); err == nil {
			t.Error("a stream claims to seek")
		}
	}
}
