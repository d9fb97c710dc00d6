//go:build linux

package main

import (
	"errors"
	"io"
	"strings"
	"syscall"
	"testing"
	"time"
)

func TestFlatness(t *testing.T) {
	const goroutines = 2
	tests := []struct {
		name string
		at   func(minute int) float64 // negative for no sample
		want bool
	}{
		{"constant", func(int) float64 { return 100 }, true},
		{"warm-up", func(m int) float64 { return float64(min(m, 14) * 10) }, true},
		{"sawtooth", func(m int) float64 { return float64(100 + m%3*50) }, true},
		{"late peaks", func(m int) float64 { return float64(100 + m/50*900) }, true},
		{"one for each failover", func(m int) float64 { return float64(100 + m) }, false},
		{"one for each kill", func(m int) float64 { return float64(100 + m/3) }, false},
		{"leak under a sawtooth", func(m int) float64 { return float64(100 + m + m%3*50) }, false},
		{"no late samples", func(m int) float64 { return float64(40 - m) }, false},
	}
	for _, test := range tests {
		var samples []sample
		for m := range 61 {
			s := sample{at: time.Duration(m) * time.Minute}
			if s.used[goroutines] = test.at(m); s.used[goroutines] >= 0 {
				samples = append(samples, s)
			}
		}
		trend := trendOf(samples, goroutines, time.Hour)
		if got := resources[goroutines].flat(trend); got != test.want {
			t.Errorf("%s: flat(%+v) = %v, want %v", test.name, trend, got, test.want)
		}
	}
}

func TestLedger(t *testing.T) {
	const failed = -1
	tests := []struct {
		replies []int64
		want    string
	}{
		{[]int64{1, 2, 3}, ""},
		{[]int64{1, failed, 2}, ""},
		{[]int64{1, failed, 3}, ""},
		{[]int64{failed, 1, 3}, ""}, // the first increment was applied late
		{[]int64{1, 2, 2}, "lost"},
		{[]int64{1, failed, 1}, "lost"},
		{[]int64{1, 3}, "twice"},
	}
	for _, test := range tests {
		var l ledger
		for _, reply := range test.replies {
			if floor := l.begin(7); reply != failed {
				l.acknowledge(7, floor, reply)
			}
		}
		if err := l.err(); (err == nil) != (test.want == "") || err != nil && !strings.Contains(err.Error(), test.want) {
			t.Errorf("replies %v: got %v, want %q", test.replies, err, test.want)
		}
	}
}

func TestPlanSparesTheSurvivor(t *testing.T) {
	for n := range 6 {
		for leader := range 3 {
			sig, node := plan(n, leader)
			if want := []syscall.Signal{syscall.SIGKILL, syscall.SIGTERM, 0}[n%3]; sig != want {
				t.Errorf("failover %d: got signal %d, want %d", n, sig, want)
			}
			if sig != 0 && node == survivor || sig == 0 && node == leader {
				t.Errorf("failover %d with leader %d: signal %d for node %d", n, leader, sig, node)
			}
		}
	}
}

func TestOperationThatMostlyFails(t *testing.T) {
	clients := newTraffic(nil, 1)
	for range 20 {
		clients.record("scripts", nil)
		clients.record("scripts", io.EOF)
	}
	if err := clients.report(io.Discard); err != nil {
		t.Errorf("with half of the operations failing: %v", err)
	}
	clients.record("scripts", io.EOF)
	if err := clients.report(io.Discard); !errors.Is(err, io.EOF) {
		t.Errorf("got %v, want the operation's last error", err)
	}
}
