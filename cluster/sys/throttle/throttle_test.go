package throttle

import (
	"bytes"
	"context"
	"errors"
	"testing"
	"time"
)

// testWriter is a Writer with a fake clock.
type testWriter struct {
	Writer
	out   bytes.Buffer
	clock time.Time
	takes time.Duration // duration of one write
	rests []time.Duration
}

func newTestWriter(ctx context.Context, takes time.Duration, urgency func() float64) *testWriter {
	p := &testWriter{clock: time.Unix(1, 0), takes: takes}
	p.Writer = Writer{
		ctx: ctx, w: p, urgency: urgency, burstStart: p.clock, abandoned: changes(&abandonedAll),
		now: func() time.Time { return p.clock },
		sleep: func(_ context.Context, d time.Duration) bool {
			p.rests = append(p.rests, d)
			p.clock = p.clock.Add(d)
			return true
		},
	}
	return p
}

// Write is the underlying writer.
func (p *testWriter) Write(b []byte) (int, error) {
	p.clock = p.clock.Add(p.takes)
	return p.out.Write(b)
}

func TestWriterSleeps(t *testing.T) {
	always := func(urgency float64) func() float64 { return func() float64 { return urgency } }
	tests := []struct {
		name  string
		takes time.Duration
		haste func() float64
		want  []time.Duration // sleeps during four writes
	}{
		{"after each stretch", time.Millisecond, nil, []time.Duration{4e6, 4e6, 4e6, 4e6}},
		{"short writes together", minBurst / 2, nil, []time.Duration{1e6, 1e6}},
		{"not forever", time.Minute, nil, []time.Duration{maxSleep, maxSleep, maxSleep, maxSleep}},
		{"less in haste", time.Millisecond, always(0.5), []time.Duration{2e6, 2e6, 2e6, 2e6}},
		{"not at all", time.Millisecond, always(3), nil},
		{"no more than that", time.Millisecond, always(-3), []time.Duration{4e6, 4e6, 4e6, 4e6}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			p := newTestWriter(context.Background(), tt.takes, tt.haste)
			for range 4 {
				if n, err := p.Writer.Write([]byte("abc")); n != 3 || err != nil {
					t.Fatalf("got %d, %v", n, err)
				}
			}
			if p.out.String() != "abcabcabcabc" {
				t.Errorf("wrote %q", p.out.String())
			}
			if len(p.rests) != len(tt.want) {
				t.Fatalf("slept %v, want %v", p.rests, tt.want)
			}
			for i, want := range tt.want {
				if p.rests[i] != want {
					t.Errorf("slept %v, want %v", p.rests, tt.want)
				}
			}
		})
	}
}

// Shutdown must not wait for a throttled writer.
func TestWriterCanceled(t *testing.T) {
	ctx, cancel := context.WithCancel(context.Background())
	p := newTestWriter(ctx, time.Millisecond, nil)
	if _, err := p.Writer.Write([]byte("abc")); err != nil {
		t.Fatal(err)
	}
	cancel()
	if _, err := p.Writer.Write([]byte("def")); !errors.Is(err, context.Canceled) || p.out.String() != "abc" {
		t.Errorf("got %v, wrote %q", err, p.out.String())
	}
}

func TestHurry(t *testing.T) {
	p := newTestWriter(t.Context(), time.Millisecond, nil)
	for _, hurry := range []bool{true, false} {
		Hurry(hurry)
		if _, err := p.Writer.Write([]byte("abc")); err != nil || (len(p.rests) == 0) != hurry {
			t.Errorf("Hurry(%v): error %v, sleeps %v", hurry, err, p.rests)
		}
	}
}

func TestAbandon(t *testing.T) {
	var out bytes.Buffer
	check := func(name string, w *Writer, want error) {
		t.Helper()
		if _, err := w.Write([]byte("abc")); !errors.Is(err, want) {
			t.Errorf("%s: got %v, want %v", name, err, want)
		}
	}
	required, optional := NewWriter(t.Context(), &out, nil), NewOptionalWriter(t.Context(), &out, nil)
	AbandonOptional()
	check("required", required, nil)
	check("optional", optional, ErrAbandoned)
	later := NewOptionalWriter(t.Context(), &out, nil)
	check("created later", later, nil)
	AbandonAll()
	check("required, after AbandonAll", required, ErrAbandoned)
	check("optional, after AbandonAll", later, ErrAbandoned)
	check("created after AbandonAll", NewWriter(t.Context(), &out, nil), nil)
}
