//go:build nightly

package dedup

import "testing"

func TestCountsAreLimited(t *testing.T) {
	m := new(Memory)
	for i := range uint64(MostSessions) {
		if id, ok := m.Open(i&^1, number(i), 10, 0); !ok || id != i {
			t.Fatalf("session %d got the id %d, %v", i, id, ok)
		}
	}
	if _, ok := m.Open(0, nil, 10, 0); ok {
		t.Error("one session too many")
	}
	m = new(Memory)
	for i := uint64(0); m.TakesRequest() && i <= MostRequests; i++ {
		m.KeepRequest(Name(append(number(i), number(0)...)), Reply{}, 0)
	}
	if m.requests.Len() != MostRequests {
		t.Errorf("%d requests", m.requests.Len())
	}
	if m.Expire(RequestLifetime, 1); !m.TakesRequest() {
		t.Error("no room after one has expired")
	}
}
