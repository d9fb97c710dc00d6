package acl

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/feature"
)

func TestNames812(t *testing.T) {
	if !slices.IsSorted(names812) {
		t.Fatal("the list is not sorted")
	}
	for _, name := range names812 {
		u := user(t, "+@all", "-"+name, "(+get", "-"+strings.ToUpper(name)+")")
		stored := strings.Join(u.Stored(), "\n")
		if strings.Count(stored, "-"+name) != 2 || StoredAt(feature.RuleNames812, stored) != stored {
			t.Errorf("-%s is stored as %q", name, stored)
		}
		if u.CheckFor(feature.RuleNames812-1) == nil || u.CheckFor(feature.RuleNames812) != nil {
			t.Errorf("-%s does not need version %d", name, feature.RuleNames812)
		}
		want := strings.Join(user(t, "+@all", "(+get)").Stored(), "\n")
		if got := StoredAt(feature.RuleNames812-1, stored); got != want {
			t.Errorf("StoredAt without %s = %q, want %q", name, got, want)
		}
		if got := strings.Join(u.At(feature.RuleNames812-1).Stored(), "\n"); got != want {
			t.Errorf("At without %s = %q, want %q", name, got, want)
		}
	}
}

func TestTyposOfNames812(t *testing.T) {
	for _, rule := range []string{"+arcoun", "-vad", "-@arrays", "+array", "+@vadd", "+bless|x", "-acl|setroles", "-vadd|x", "+@array|x"} {
		if _, err := commands.NewUser("u").Modify([]string{rule}); !errors.Is(err, errUnknown) {
			t.Errorf("%s: got %v, want %v", rule, err, errUnknown)
		}
	}
}
