//go:build nightly

package replycache

import "testing"

func TestCountsAreLimited(t *testing.T) {
	m := new(Store)
	for i := range uint64(MaxSessions) {
		if id, ok := m.Open(i&^1, encodeUint64(i), 10, 0); !ok || id != i {
			t.Fatalf("session %d got the id %d, %v", i, id, ok)
		}
	}
	if _, ok := m.Open(0, nil, 10, 0); ok {
		t.Error("one session too many")
	}
	m = new(Store)
	for i := uint64(0); m.HasCapacity() && i <= MaxRequests; i++ {
		m.PutRequest(Name(append(encodeUint64(i), encodeUint64(0)...)), Reply{}, 0)
	}
	if m.requests.Len() != MaxRequests {
		t.Errorf("%d requests", m.requests.Len())
	}
	if m.Expire(RequestLifetime, 1, false); !m.HasCapacity() {
		t.Error("no room after one has expired")
	}
}
