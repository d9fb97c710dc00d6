package interest

import (
	"runtime"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/cluster/api"
)

// A message is queued once however many patterns it matches, so its charges must not outgrow it.
func TestChargesTakeLessMemoryThanTheQueue(t *testing.T) {
	const patterns, size, limit = 100, 50, 2 << 20
	var s Set
	for i := range patterns {
		s.Put(Topic{api.PatternSubscription, strings.Repeat("*", i+1)}, 1)
	}
	matched, queued := s.Match(&api.Message{Channel: []byte("news")}), 0
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	for ; !s.Exceeds(matched[0], queued, limit); queued += size {
		s.Charge(matched, size, queued)
	}
	runtime.ReadMemStats(&after)
	if took := int(after.TotalAlloc - before.TotalAlloc); took > queued || queued < limit/2 || queued > limit/2+minCharged {
		t.Errorf("the charges for %d bytes took %d bytes, want less, and a queue of about %d", queued, took, limit/2)
	}
	if s.Exceeds(matched[0], limit/4, limit) || matched[0].queued > limit/4+2*minCharged {
		t.Errorf("%d bytes are still charged in a queue of %d", matched[0].queued, limit/4)
	}
}
