package keyring

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"

	"filippo.io/age"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func generate(t *testing.T) (string, ID) {
	t.Helper()
	text, id, err := Generate()
	if err != nil {
		t.Fatal(err)
	}
	return string(text), id
}

func write(w io.WriteCloser, text string) {
	must(io.WriteString(w, text))
	must(0, w.Close())
}

func TestParse(t *testing.T) {
	a, idA := generate(t)
	b, idB := generate(t)
	k := must(Parse([]byte("\n  " + b + a + b)))
	if got, want := k.IDs(), []ID{idB, idA}; !slices.Equal(got, want) || k.Primary() != idB {
		t.Errorf("got keys %v with primary %s, want %v", got, k.Primary(), want)
	}
	if got := fmt.Sprintf("%v %+v", k, k); strings.Contains(got, "SECRET") {
		t.Errorf("formatting reveals a key: %s", got)
	}

	//lint:ignore SA1019 Generate makes this kind of key
	identity := must(age.GenerateX25519Identity())
	secret := identity.String()
	for _, tc := range []struct{ text, want string }{
		{"# nothing\n", "holds no key"},
		{a + secret[:len(secret)-1], "line 3: the key is incomplete"},
		{identity.Recipient().String(), "public key"},
		{magic + "-> scrypt", "itself encrypted"},
		{"correct horse", "not an age secret key"},
	} {
		_, err := Parse([]byte(tc.text))
		if err == nil || !strings.Contains(err.Error(), tc.want) || strings.Contains(err.Error(), secret[16:30]) {
			t.Errorf("got %v, want an error with %q and without the key", err, tc.want)
		}
	}
}

func TestStreamAfterRotation(t *testing.T) {
	oldText, oldID := generate(t)
	newText, _ := generate(t)
	var file bytes.Buffer
	write(must(must(Parse([]byte(oldText))).Encrypt(&file)), "marker")
	open := func() *bytes.Reader { return bytes.NewReader(file.Bytes()) }

	if !IsEncrypted(file.Bytes()) || bytes.Contains(file.Bytes(), []byte("marker")) {
		t.Fatalf("not encrypted: %q", file.Bytes())
	}
	if got := must(KeyOf(open())); got != oldID {
		t.Errorf("KeyOf: got %s, want %s", got, oldID)
	}
	both := must(Parse([]byte(newText + oldText)))
	at, size, err := both.DecryptAt(open(), int64(file.Len()))
	for name, r := range map[string]io.Reader{
		"Decrypt":   must(both.Decrypt(open())),
		"DecryptAt": io.NewSectionReader(must(at, err), 0, size),
		"age":       must(age.Decrypt(open(), must(age.ParseIdentities(strings.NewReader(oldText)))...)),
	} {
		if got := string(must(io.ReadAll(r))); got != "marker" {
			t.Errorf("%s: got %q", name, got)
		}
	}
	for _, k := range []*Keyring{nil, must(Parse([]byte(newText)))} {
		_, err := k.Decrypt(open())
		if missing, ok := errors.AsType[*MissingKeyError](err); !ok || missing.ID != oldID {
			t.Errorf("keys %v: got %v, want key %s to be missing", k, err, oldID)
		}
	}
}

func TestDamagedNameIsNoMissingKey(t *testing.T) {
	k := must(Ephemeral())
	var file bytes.Buffer
	write(must(k.Encrypt(&file)), "marker")
	_, err := k.Decrypt(strings.NewReader(strings.Replace(file.String(), string(k.Primary()), "0123456789abcdef", 1)))
	if _, missing := errors.AsType[*MissingKeyError](err); err == nil || missing {
		t.Errorf("got %v, want damage", err)
	}
}

func TestStreamFromAge(t *testing.T) {
	//lint:ignore SA1019 Generate makes this kind of key
	identity := must(age.GenerateX25519Identity())
	other, _ := generate(t)
	var file bytes.Buffer
	write(must(age.Encrypt(&file, identity.Recipient())), "marker")
	k := must(Parse([]byte(other + identity.String())))
	if got := string(must(io.ReadAll(must(k.Decrypt(&file))))); got != "marker" {
		t.Errorf("got %q", got)
	}
}

func TestDataKey(t *testing.T) {
	postQuantum := must(Parse([]byte(must(age.GenerateHybridIdentity()).String())))
	for _, k := range []*Keyring{must(Ephemeral()), postQuantum} {
		aead, wrapped, err := k.NewDataKey()
		if err != nil || len(wrapped) > MaxWrappedSize {
			t.Fatalf("got %d bytes, %v", len(wrapped), err)
		}
		t.Logf("a wrapped key has %d bytes", len(wrapped))
		sealed := aead.Seal(nil, nil, []byte("marker"), nil)
		if got := string(must(must(k.OpenDataKey(wrapped)).Open(nil, nil, sealed, nil))); got != "marker" {
			t.Errorf("got %q", got)
		}
		wrapped[len(wrapped)-1] ^= 1
		if _, err := k.OpenDataKey(wrapped); err == nil {
			t.Error("an altered data key was accepted")
		}
	}
}
