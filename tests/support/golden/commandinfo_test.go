package golden

import (
	"slices"
	"strings"
	"testing"
)

func TestCommands(t *testing.T) {
	all, err := Commands()
	if err != nil {
		t.Fatal(err)
	}
	byName := make(map[string]Command)
	for _, c := range all {
		byName[c.Name] = c
	}
	if got, want := len(all), 366; got != want {
		t.Errorf("%d commands, want %d", got, want)
	}
	set := byName["set"]
	if set.Arity != -3 || set.Keys != [3]int64{1, 1, 1} || strings.Join(set.Flags, " ") != "write denyoom" {
		t.Errorf("SET: got %+v", set)
	}
	if kill := byName["client|kill"]; kill.Arity != -3 {
		t.Errorf("CLIENT KILL: got %+v", kill)
	}
}

func TestCompare(t *testing.T) {
	get := Command{Name: "get", Arity: 2, Flags: []string{"readonly"}, Keys: [3]int64{1, 1, 1}}
	slow := get
	slow.Arity, slow.Flags = -2, nil
	tests := []struct {
		name   string
		got    []Command
		except Exceptions
		want   []string
	}{
		{"same", []Command{get}, nil, nil},
		{"nothing implemented", nil, nil, nil},
		{"two fields", []Command{slow}, nil, []string{"get.arity: got -2, want 2", "get.flags: got [], want [readonly]"}},
		{"excused", []Command{slow}, Exceptions{"get.arity": "why", "get.flags": "why"}, nil},
		{"unknown", []Command{{Name: "raft.join"}}, nil, []string{"raft.join: Redis 7.0.15 has no such command"}},
		{"unknown but excused", []Command{{Name: "raft.join"}}, Exceptions{"raft.join": "ours"}, nil},
		{"idle exception", []Command{get}, Exceptions{"get.tips": "why"}, []string{"get.tips: this exception excuses nothing"}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			if got := Compare(tt.got, []Command{get}, tt.except); !slices.Equal(got, tt.want) {
				t.Errorf("got %q, want %q", got, tt.want)
			}
		})
	}
}
