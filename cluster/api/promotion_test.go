package api

import (
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/system"
)

func TestPromotionNeedsMajority(t *testing.T) {
	for _, tt := range []struct {
		named, without    string
		minority, allowed bool
	}{
		{"a", "", false, true},
		{"a b", "c", false, true},
		{"a", "b", false, false},
		{"a", "b c", false, false},
		{"a b", "c d", false, false},
		{"a", "b c", true, true},
	} {
		named, without := strings.Fields(tt.named), strings.Fields(tt.without)
		s := PromotionState{Cluster: "old", Version: feature.Promotion, Self: system.Member{ID: "a", Learner: true}}
		s.Members = []PromotionMember{{Member: system.Member{ID: "voter"}, Voter: true}}
		for _, id := range append(named, without...) {
			s.Members = append(s.Members, PromotionMember{Member: system.Member{ID: id, Learner: true}})
		}
		if err := s.CheckPromotion(named, without, tt.minority); (err == nil) != tt.allowed {
			t.Errorf("%v without %v, minority %t: got %v, want allowed %t", named, without, tt.minority, err, tt.allowed)
		}
	}
}
