package fsm

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"runtime"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/replycache"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/fsm/types/list"
	"github.com/raftkv/raftkv/tests/support/cputime"
)

// stuttering is a collection that writes its last part twice.
type stuttering struct{ keyspace.Collection }

func (s stuttering) Parts(fn func([]byte) error) error {
	var last []byte
	if err := s.Collection.Parts(func(part []byte) error { last = bytes.Clone(part); return fn(part) }); err != nil {
		return err
	}
	return fn(last)
}

// TestValidationRejectsWhatRestoreRejects plants states that no command can produce.
func TestValidationRejectsWhatRestoreRejects(t *testing.T) {
	long := strings.Repeat("v", 100)
	stutter := func(r *rig) {
		txn := r.m.keys.Txn(0, r.now, 0)
		v, _ := txn.Edit([]byte("k"))
		txn.Set([]byte("k"), stuttering{v.(keyspace.Collection)}, 0)
	}
	for _, tt := range []struct {
		line  string
		plant func(r *rig)
		want  string
	}{
		{"HSET k f " + long, stutter, `key "k" in database 0: duplicate hash field`},
		{"SADD k " + long, stutter, "duplicate set member"},
		{"ZADD k 1 " + long, stutter, "out of order"},
		{"XADD k 1 f v", stutter, "out of order"},
		{"PING", func(r *rig) { txn := r.m.keys.Txn(3, r.now, 0); txn.Set([]byte("a\n"), new(list.List), 0) }, `key "a\n" in database 3: list is truncated`},
		{"SET k v", func(r *rig) { r.m.keys.SetCounter(0) }, "exceeds the version counter"},
		{"PING", func(r *rig) { r.m.replies.Open(1, nil, 5, r.now); r.m.replies.Put(1, 0, replycache.Reply{}) }, replycache.ErrPart.Error()},
		{"PING", func(r *rig) {
			r.system(system.UsersSet(0, system.UserChange{Name: "u", Rules: "on"}))
			r.m.status.load().system.Users().List()[0].Rules = ""
		}, "has no rules"},
		{"PING", func(r *rig) {
			r.run("FUNCTION", "LOAD", "#!lua name=l\nredis.register_function('f', function() end)")
			r.m.scripts.Cache.Libraries.List()[0].Code[0] = 'x'
		}, "function library"},
	} {
		r := newRig(t)
		r.do(tt.line)
		tt.plant(r)
		_, err := r.m.Snapshot().WriteValidated(io.Discard)
		if !errors.Is(err, ErrUnloadable) || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("validation: got %v, want %q", err, tt.want)
		}
		if err := New().Restore(bytes.NewReader(stream(t, r.m))); err == nil || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("Restore: got %v, want %q", err, tt.want)
		}
	}
}

func TestWriteErrorIsNoValidationError(t *testing.T) {
	r, full := newRig(t), errors.New("disk full")
	fill(t, r, 2000)
	for failAt := range 6 {
		writes := 0
		_, err := r.m.Snapshot().WriteValidated(writerFunc(func([]byte) error {
			if writes++; writes > failAt {
				return full
			}
			return nil
		}))
		if !errors.Is(err, full) || errors.Is(err, ErrUnloadable) {
			t.Errorf("write %d fails: got %v", failAt, err)
		}
	}
}

func TestStoredSnapshotIsCompressed(t *testing.T) {
	r := newRig(t)
	fill(t, r, 10_000)
	var stored bytes.Buffer
	n, err := r.m.Snapshot().WriteValidated(&stored)
	if want := len(stream(t, r.m)); err != nil || n != int64(want) || stored.Len() > want/2 {
		t.Fatalf("WriteValidated = %d, %v and wrote %d bytes; want %d, and at most half of that written", n, err, stored.Len(), want)
	}
	loaded := New()
	if err := loaded.Restore(&stored); err != nil || loaded.Digest() != r.m.Digest() {
		t.Errorf("Restore returned %v, or built another state", err)
	}
}

func TestValidationBuildsNoSecondState(t *testing.T) {
	r, value := newRig(t), strings.Repeat("v", 4000)
	for i := range 500 {
		r.do(fmt.Sprintf("SET k%d %s", i, value), fmt.Sprintf("HSET h %d %s", i, value), fmt.Sprintf("SADD s %d%s", i, value),
			fmt.Sprintf("ZADD z 1 %d%s", i, value), "RPUSH l "+value, "XADD x * f "+value, "APPEND long "+value)
		r.m.replies.PutRequest(replycache.NameOf(nil, fmt.Append(nil, i)), replycache.Reply{Text: []byte(value)}, r.now)
	}
	allocated := func(write func(io.Writer) (int64, error)) int64 {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		if _, err := write(io.Discard); err != nil {
			t.Fatal(err)
		}
		runtime.ReadMemStats(&after)
		return int64(after.TotalAlloc - before.TotalAlloc)
	}
	s := r.m.Snapshot()
	if got := allocated(s.WriteValidated) - allocated(s.WriteTo); got > 1<<20 { // each kind of value has 2 MB
		t.Errorf("validating %d bytes allocated %d", r.m.Bytes(), got)
	}
}

// BenchmarkValidate compares a plain and a validated snapshot of a million keys or members.
func BenchmarkValidate(b *testing.B) {
	for _, shape := range []struct {
		name, line string
		n          int
	}{
		{"strings", "SET key:%012d " + string(benchValue), 1_000_000},
		{"smallHashes", "HSET key:%012d name alice mail alice@example.com age 30 city Berlin plan free", 200_000},
		{"hash", "HSET k field:%012d value", 1_000_000},
		{"zset", "ZADD k %d member:%012[1]d", 1_000_000},
		{"stream", "XADD k * field value:%012d", 1_000_000},
	} {
		b.Run(shape.name, func(b *testing.B) {
			r := newRig(b)
			for i := 0; i < shape.n; {
				lines := make([]string, 1000)
				for j := range lines {
					lines[j] = fmt.Sprintf(shape.line, i)
					i++
				}
				r.do(lines...)
			}
			s := r.m.Snapshot()
			measure := func(name string, write func(io.Writer) (int64, error)) {
				b.Run(name, func(b *testing.B) {
					b.ReportAllocs()
					used := cputime.Of(func() {
						for b.Loop() {
							if _, err := write(io.Discard); err != nil {
								b.Fatal(err)
							}
						}
					})
					b.ReportMetric(used.Seconds()*1000/float64(b.N), "cpu-ms/op")
				})
			}
			measure("plain", s.WriteTo)
			measure("validated", s.WriteValidated)
		})
	}
}
