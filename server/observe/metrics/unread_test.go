package metrics

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
)

// unreadResponse is the response of a scraper that does not read.
type unreadResponse struct {
	http.ResponseWriter
	blocked chan<- struct{}
	closed  <-chan struct{}
}

func (w unreadResponse) Write([]byte) (int, error) {
	select {
	case w.blocked <- struct{}{}:
	case <-w.closed:
	}
	<-w.closed
	return 0, http.ErrAbortHandler
}

// The scrapers outnumber the scrapes that may run at once.
func TestUnreadScrapesHoldNothing(t *testing.T) {
	r := New()
	handler, blocked := r.Handler(), make(chan struct{})
	for range 6 {
		go handler.ServeHTTP(unreadResponse{httptest.NewRecorder(), blocked, t.Context().Done()}, httptest.NewRequest(http.MethodGet, "/metrics", nil))
		<-blocked
		r.Write(1, time.Millisecond)
		r.Batch(1)
	}
	w := httptest.NewRecorder()
	handler.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/metrics", nil))
	if want := "raftkv_write_seconds_count 6\n"; !strings.Contains(w.Body.String(), want) {
		t.Errorf("got status %d, and no line %q", w.Code, want)
	}
}
