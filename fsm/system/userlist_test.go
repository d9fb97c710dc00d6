package system

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
)

func TestUsersAgreeWithAMap(t *testing.T) {
	random, want := rand.New(rand.NewPCG(1, 2)), map[string]User{}
	var users, earlier *Users
	for revision := range uint64(8000) {
		u := User{Name: fmt.Sprint(random.IntN(5 * maxPage))}
		if random.Uint64N(4000) > revision { // the list grows, and then shrinks
			u.Rules = fmt.Sprint(revision)
		}
		var wantDiff []User
		if want[u.Name].Rules != u.Rules {
			wantDiff = []User{u}
		}
		if want[u.Name] = u; u.Rules == "" {
			delete(want, u.Name)
		}
		next := users.With(revision, u)
		got, _ := next.Get(u.Name)
		if diff := slices.Collect(users.Diff(next)); !slices.Equal(diff, wantDiff) || got != want[u.Name] || next.Len() != len(want) {
			t.Fatalf("after %v: got diff %v, user %v and %d users, want %d", u, diff, got, next.Len(), len(want))
		}
		if users = next; revision%100 == 0 {
			rebuilt, patched := NewUsers(revision, slices.Collect(maps.Values(want))), earlier.With(revision, slices.Collect(earlier.Diff(users))...)
			if earlier = users; !slices.Equal(users.List(), rebuilt.List()) || !patched.Equal(rebuilt) {
				t.Fatalf("revision %d: got %v and %v, want %v", revision, users.List(), patched.List(), rebuilt.List())
			}
		}
	}
}

func TestReceipts(t *testing.T) {
	stored := []Token{{HashToken("a"), 9}, {HashToken("b"), 9}}
	for _, tt := range []struct {
		node, dir   string
		adds, fails bool
	}{
		{"g2/n", "", false, false}, {"g2/n", "d", true, false}, {"g2/n", "", false, false}, {"g2/n", "d", false, false},
		{"g2/n", "other", false, true}, {"g3/n", "", false, true},
	} {
		receipt, err := Claim{HashToken("a"), tt.node, tt.dir}.Receipt(stored)
		if (receipt != nil) != tt.adds || (err != nil) != tt.fails {
			t.Fatalf("%+v: got %v, %v", tt, receipt, err)
		}
		if receipt != nil {
			stored = append(stored, *receipt)
		}
	}
	if got := Unspent(stored); !slices.Equal(got, stored[1:2]) {
		t.Errorf("got the unspent tokens %v, want %v", got, stored[1:2])
	}
}
