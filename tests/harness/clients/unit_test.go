//go:build linux

package clients

import (
	"errors"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
)

func TestOutcome(t *testing.T) {
	const step = 100 * time.Millisecond
	steady := strings.Repeat("+", steadyWrites)
	// Each character is one time step: + is an acknowledgement, - an error, ! the fault, and .
	// nothing.
	for _, tc := range []struct {
		name, steps string
		drop, again []int // numbers that the server lost, and duplicated
		want        Outcome
	}{
		{"unnoticed", "++!" + steady, nil, nil, Outcome{Pause: 2 * step, Recovered: true}},
		{"a pause before the fault", "+.....+!" + steady, nil, nil, Outcome{Pause: 2 * step, Recovered: true}},
		{"errors are part of the pause", "+!.--." + steady, []int{1, 2}, nil, Outcome{Errors: 2, FirstError: "no 1", LastError: "no 2", Pause: 6 * step, Recovered: true}},
		{"lost", "++!" + steady, []int{1}, nil, Outcome{Pause: 2 * step, Recovered: true, Lost: 1}},
		{"three times is one write twice", "++!" + steady, nil, []int{2, 2}, Outcome{Pause: 2 * step, Recovered: true, Twice: 1}},
		{"hangs", steady + "!....", nil, nil, Outcome{Pause: 5 * step}},
		{"hangs later", "!" + steady + strings.Repeat(".", 30), nil, nil, Outcome{Pause: 30 * step}},
		{"fails now and then", "+!" + steady + "-+", nil, nil, Outcome{Errors: 1, FirstError: "no 11", LastError: "no 11", Pause: 2 * step}},
	} {
		var h history
		var now, fault time.Time
		var stored []string
		for _, letter := range tc.steps {
			now = now.Add(step)
			switch letter {
			case '!':
				fault = now
			case '+':
				h = append(h, answer{at: now})
			case '-':
				h = append(h, answer{now, "no " + strconv.Itoa(len(h))})
			}
		}
		for number := range h {
			if !slices.Contains(tc.drop, number) {
				stored = append(stored, strconv.Itoa(number))
			}
		}
		for _, number := range tc.again {
			stored = append(stored, strconv.Itoa(number))
		}
		if got := h.outcome(fault, now, stored); *got != tc.want {
			t.Errorf("%s: got %+v, want %+v", tc.name, *got, tc.want)
		}
	}
}

func TestMedian(t *testing.T) {
	broken := errors.New("no script")
	got := median([]*Outcome{{Pause: 9, Lost: 2}, {Pause: 1, Twice: 1, Broken: broken}, {Pause: 5, Errors: 3}})
	if want := (Outcome{Pause: 5, Errors: 3, Lost: 2, Twice: 1, Broken: broken}); *got != want {
		t.Errorf("got %+v, want %+v", *got, want)
	}
}

func TestLedger(t *testing.T) {
	for _, tc := range []struct {
		name, lines string
		want        LockRow
	}{
		{"in turn", "held RLock a 5 9 0;held RLock a -3 5 0", LockRow{Kind: "RLock", Uses: 2}},
		{"different locks", "held RLock a 1 9 0;held RLock b 2 3 0", LockRow{Kind: "RLock", Uses: 2}},
		{"within a long hold", "held RLock a 2 3 0;held RLock a 4 5 0;held RLock a 1 9 0", LockRow{Kind: "RLock", Uses: 3, Overlaps: 2}},
		{"rising tokens", "held RFencedLock a 3 4 7;held RFencedLock a 1 2 5", LockRow{Kind: "RFencedLock", Uses: 2}},
		{
			"tokens that start over", "held RFencedLock a 1 2 6;held RFencedLock a 3 4 5;held RFencedLock a 5 6 6;held RFencedLock a 7 8 7",
			LockRow{Kind: "RFencedLock", Uses: 4, Stale: 2},
		},
		{"done before its acknowledgement", "done RBlockingQueue 1;sent RBlockingQueue 1", LockRow{Kind: "RBlockingQueue", Uses: 1}},
		{"lost", "sent RBlockingQueue 1;done RBlockingQueue 2;done RReliableTopic 1", LockRow{Kind: "RBlockingQueue", Uses: 1, Lost: 1}},
		{"twice", "sent RBlockingQueue 1;done RBlockingQueue 1;done RBlockingQueue 1", LockRow{Kind: "RBlockingQueue", Uses: 1, Twice: 1}},
	} {
		l := newLedger()
		for line := range strings.SplitSeq(tc.lines, ";") {
			l.record(line)
		}
		if got := l.rows(nil, ""); !slices.Contains(got, tc.want) {
			t.Errorf("%s: got %+v, want %+v", tc.name, got, tc.want)
		}
		if got, want := l.outstanding(), tc.want.Lost; got != want {
			t.Errorf("%s: %d tasks are outstanding, want %d", tc.name, got, want)
		}
	}
}

func TestCheckFeatures(t *testing.T) {
	said := map[string]string{}
	for _, f := range features {
		said[f.name] = f.want
	}
	delete(said, "pipeline")
	if err := checkFeatures(said, "pipeline"); err != nil {
		t.Errorf("a feature that the library lacks: %v", err)
	}
	said["script"] = "8"
	want := "pipeline gave \"\", not \"1 2\"\nscript gave \"8\", not \"7\""
	if err := checkFeatures(said, ""); err == nil || err.Error() != want {
		t.Errorf("got %v, want %s", err, want)
	}
}

func TestPlan(t *testing.T) {
	p, err := NewPlan("redigo,ioredis,cluster,single,term,raftkv")
	if err != nil || len(p.Pairs(RaftKV)) != 3 || len(p.Pairs(RedisCluster)) != 1 || !slices.Equal(p.Faults, []Fault{Term}) || len(p.Systems) != 1 {
		t.Errorf("%+v, %v", p, err)
	}
	for only, want := range map[string]string{"hedis": `"hedis" is none of go-redis-9.23, `, "redigo,cluster": "none of these clients"} {
		if _, err := NewPlan(only); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %s", only, err, want)
		}
	}
}

func TestTable(t *testing.T) {
	pair := Pair{All[0], Cluster}
	table := Table{
		{pair, Kill, &Outcome{Version: "9.23.0", Pause: time.Second, Recovered: true}, &Outcome{Errors: 5, Pause: 9900 * time.Millisecond, Lost: 2}},
		{pair, Term, &Outcome{Errors: 1, FirstError: "a|b\nc", Recovered: true}, nil},
		{pair, Restart, &Outcome{Recovered: true, Lost: 1}, nil},
		{pair, Partition, &Outcome{Broken: errors.New("no script")}, nil},
	}
	var out strings.Builder
	table.Print(&out)
	for _, want := range []string{
		"| go-redis 9.23.0 | cluster | kill | 0 | 1.00 s | 0 | 0 | met | 5 | > 9 s | 2 | 0 |  |\n",
		"| term | 1 | 0.00 s | 0 | 0 | **missed** | – | – | – | – | `a\\|b c` |\n",
		"1 of 4 rows",
	} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("no %q in\n%s", want, &out)
		}
	}
	out.Reset()
	table[:1].Summary(&out)
	if want := "\n| cluster | kill |\n|---|--:|\n| go-redis 9.23.0 | 0, 1.00 |\n| … with Redis | 5, >9, lost 2 |\n"; out.String() != want {
		t.Errorf("the summary is\n%s\nwant\n%s", &out, want)
	}
	want := []string{"go-redis-9.23, cluster, restart: 1 acknowledged writes are lost", "go-redis-9.23, cluster, partition: no script"}
	if got := table.Failures(); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
