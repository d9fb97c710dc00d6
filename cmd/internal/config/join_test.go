package config

import (
	"slices"
	"strings"
	"testing"
)

func TestJoinByDNS(t *testing.T) {
	for _, tt := range []struct{ join, kept, refusal string }{
		{"kv:8000, expect=3", "kv:8000,expect=3", ""},
		{"srv=_raft._tcp.kv.example.,expect=64", "srv=_raft._tcp.kv.example.,expect=64", ""},
		{"127.0.0.1:8000,expect=3", "expect=3", ""}, // it must not serve alone
		{"expect=3", "", "addresses of the 3 nodes"},
		{"kv:8000,expect=1", "", "between 2 and 64"},
		{"kv:8000,expect=65", "", "between 2 and 64"},
		{"kv:8000,expect=", "", "between 2 and 64"},
		{"kv:8000,expect=3,expect=3", "", "more than once"},
		{"srv=", "", "SRV record name"},
		{"srv=kv:8000", "", "without a port"},
		{"srv=10.0.0.1", "", "SRV record name"},
		{"srv=a b", "", "SRV record name"},
	} {
		c := Config{RaftAddr: "127.0.0.1:8000", Join: strings.Split(tt.join, ",")}
		switch err := c.checkJoin(); {
		case tt.refusal != "" && (err == nil || !strings.Contains(err.Error(), tt.refusal)):
			t.Errorf("%s: %v, want %q", tt.join, err, tt.refusal)
		case tt.refusal == "" && (err != nil || !slices.Equal(c.Join, strings.Split(tt.kept, ","))):
			t.Errorf("%s: %q, %v, want %s", tt.join, c.Join, err, tt.kept)
		}
	}
}

func TestLearnerNeedsAnotherNode(t *testing.T) {
	for join, valid := range map[string]bool{
		"": false, "127.0.0.1:8000": false, "127.0.0.1:8000,expect=3": false, "127.0.0.1:8000,kv:8000": true, "srv=_raft._tcp.kv.example": true,
	} {
		c := Config{RaftAddr: "127.0.0.1:8000", Learner: true, Join: strings.FieldsFunc(join, func(r rune) bool { return r == ',' })}
		if err := c.checkJoin(); (err == nil) != valid {
			t.Errorf("--learner --join %q: %v, want valid = %v", join, err, valid)
		}
	}
}
