package peerusers

import (
	"strings"
	"testing"

	"github.com/raftkv/raftkv/server/users"
)

// membersOf parses words such as "a=pw". A member without "=" has not reported, and an upper-case one is a learner.
func membersOf(text string) (members []member) {
	for word := range strings.FieldsSeq(text) {
		id, rules, reported := strings.Cut(word, "=")
		m := member{id: id, voter: id == strings.ToLower(id)}
		if reported {
			m.report = &report{Own: [aspects]string{login: rules}}
		}
		members = append(members, m)
	}
	return members
}

func TestPolicy(t *testing.T) {
	open, suspect := policy{Decided: true}, policy{Suspect: true}
	closed := policy{Decided: true, Required: [aspects]requirement{login: {"pw", "a"}}}
	for _, tt := range []struct {
		name    string
		from    policy
		members string
		want    string
	}{
		{"bootstrap without the flag on one node", policy{}, "a=pw b= c", "pw"},
		{"open cluster with a node down", policy{}, "a= b= c", ""},
		{"first node of a roll-in", open, "a=pw b= c=", ""},
		{"second node of a roll-in", open, "a=pw b=pw c=", "pw"},
		{"learners do not close a cluster", open, "a= L=pw M=pw", ""},
		{"last node of a roll-out", closed, "a=pw b= c=", "pw"},
		{"end of a roll-out", closed, "a= b= c=", ""},
		{"a silent voter may have the password", closed, "a= b= c", "pw"},
		{"a learner still has it", closed, "a= L=pw", "pw"},
		{"the last holder was removed", closed, "b= c=", "pw"},
		{"rotation", closed, "a=pw b=new c=new d=", "new"},
		{"an older binary hides its password", policy{}, "a=" + users.Disabled + " b=", users.Disabled},
		{"a known password is preferred", policy{}, "a=" + users.Disabled + " b=pw c=", "pw"},
		{"restart with a voter down", suspect, "a b= c=", "unknown"},
		{"restart with one holder", suspect, "a=pw b= c=", "pw"},
		{"roll-out with a full stop", suspect, "a= b= c=", ""},
	} {
		tt.from.update(membersOf(tt.members), true)
		r := tt.from.restrictions()
		got := r.Login
		if r.Unknown {
			got = "unknown"
		}
		if got != tt.want {
			t.Errorf("%s: got %q, want %q", tt.name, got, tt.want)
		}
	}
}
