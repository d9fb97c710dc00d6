package datadir

import (
	"bytes"
	"encoding/json"
	"log/slog"
	"reflect"
	"slices"
	"testing"

	"github.com/raftkv/raftkv/fsm/system"
)

// A corrupt address book is ignored.
func TestCorruptAddressBook(t *testing.T) {
	file := addressBookFile{Addresses: map[string]string{"n2": "127.0.0.1:8001"}, Index: 7}
	var err error
	file.Sum, err = sumOf(file)
	must(t, err)
	good, err := json.Marshal(file)
	must(t, err)
	if got, err := parseAddressBook(good); err != nil || !reflect.DeepEqual(got, file) {
		t.Fatalf("got %+v, %v", got, err)
	}
	bad := bytes.Replace(good, []byte("8001"), []byte("8000"), 1)
	if _, err := parseAddressBook(bad); err == nil {
		t.Error("a corrupt port was accepted")
	}
	for _, text := range []string{"", "null", "{}", "[]"} {
		if _, err := parseAddressBook([]byte(text)); err == nil {
			t.Errorf("%q passed for a book", text)
		}
	}
}

// Entries replayed after a restart must not overwrite an address learned from a handshake.
func TestSetMembersOverwrite(t *testing.T) {
	d, err := Open(t.TempDir(), "n1")
	must(t, err)
	defer d.Close()
	b := OpenAddressBook(d, slog.New(slog.DiscardHandler))
	b.Learn("n2", "moved:1")
	members := []system.Member{{ID: "n2", Raft: "old:1"}, {ID: "n3", Raft: "third:1"}}
	for _, c := range []struct {
		index uint64
		news  bool
		n2    string
	}{{5, false, "moved:1"}, {6, true, "old:1"}} {
		b.SetMembers(members, c.index, c.news)
		if n2, _ := b.Address("n2"); n2 != c.n2 {
			t.Errorf("news %v: n2 is at %s, want %s", c.news, n2, c.n2)
		}
		if n3, _ := b.Address("n3"); n3 != "third:1" {
			t.Errorf("news %v: n3 is at %q", c.news, n3)
		}
	}
	b.Close()
	again := OpenAddressBook(d, slog.New(slog.DiscardHandler))
	if n2, _ := again.Address("n2"); n2 != "old:1" {
		t.Errorf("after a restart n2 is at %q", n2)
	}
	if got, newer := again.Members(5); !newer || !slices.Equal(got, members) {
		t.Errorf("after a restart: %v, newer %v", got, newer)
	}
}
