package saver

import (
	"fmt"
	"testing"
	"time"
)

func TestIsDue(t *testing.T) {
	for _, tt := range []struct {
		rules   string
		age     time.Duration
		changes int64
		want    bool
	}{
		{"", time.Hour, 9, false},
		{DefaultRules, 2 * time.Hour, 0, false},
		{DefaultRules, time.Hour, 1, true},
		{DefaultRules, 5 * time.Minute, 99, false},
		{DefaultRules, time.Minute, 10000, true},
		{"9223372036854775807 1", time.Hour, 1, false},
	} {
		if got := isDue(tt.rules, tt.age, tt.changes); got != tt.want {
			t.Errorf("%+v: got %v", tt, got)
		}
	}
}

func TestTargets(t *testing.T) {
	for in, want := range map[[2]string]string{
		{"", ""}:                     "[oldest oldest]",
		{"", "redis x"}:              "[oldest oldest]",
		{"", "redis 5.0.14"}:         "[redis-6.2 oldest]",
		{"", "redis 7.2.11"}:         "[redis-7.2 oldest]",
		{"", "redis 8.6.1"}:          "[redis-8.0 oldest]",
		{"", "redis 8.10.0"}:         "[redis-8 oldest]",
		{"", "valkey 8.1.0"}:         "[valkey-8 valkey-9 oldest]",
		{"redis-7.4", "redis 6.2.6"}: "[redis-7.4 oldest]",
	} {
		if got := fmt.Sprint(targetsFor(in[0], in[1], false)); got != want {
			t.Errorf("%q: got %s, want %s", in, got, want)
		}
	}
}

func TestTargetsAsValkey(t *testing.T) {
	for in, want := range map[[2]string]string{
		{"", ""}:             "[valkey-7.2 valkey-9 oldest]",
		{"", "redis 7.2.11"}: "[redis-7.2 valkey-9 oldest]",
		{"redis-7.2", ""}:    "[redis-7.2 oldest]",
	} {
		if got := fmt.Sprint(targetsFor(in[0], in[1], true)); got != want {
			t.Errorf("%q: got %s, want %s", in, got, want)
		}
	}
}
