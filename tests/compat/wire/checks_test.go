//go:build integration

package wire

import (
	"errors"
	"io"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestHangIsLackOfProgress(t *testing.T) {
	const othersBusy = 10 * time.Minute
	for _, tt := range []struct {
		name  string
		other pace
		want  time.Duration
	}{
		{"another client is being served", pace{}, othersBusy + stallTimeout},
		{"another client reads slowly", pace{rate: 1000, duration: time.Hour}, stallTimeout},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var run atomic.Int64
				start := time.Now()
				client, server := net.Pipe()
				go io.Copy(io.Discard, &socket{Conn: client, run: &run, reads: throttle{pace: tt.other}})
				go func() {
					defer server.Close()
					for ; time.Since(start) <= othersBusy; time.Sleep(time.Second) {
						server.Write([]byte{0})
					}
				}()
				unanswered, _ := net.Pipe()
				_, err := (&socket{Conn: unanswered, run: &run}).Read(make([]byte, 1))
				if got := time.Since(start); !errors.Is(err, errStalled) || (got-tt.want).Abs() > stallCheckInterval {
					t.Errorf("got %v after %v, want a hang after %v", err, got, tt.want)
				}
				time.Sleep(2 * othersBusy) // lets the other client finish
			})
		})
	}
}

func TestSubscriberVerdict(t *testing.T) {
	for _, tt := range []struct {
		name         string
		topic        topic
		size         int
		received     []int // of three messages
		disconnected bool
		want         failureKind
	}{
		{"all messages", quiet, 1, []int{1, 2, 3}, false, ""},
		{"a gap", quiet, 1, []int{1, 3}, false, silentGap},
		{"the last message is lost", quiet, 1, []int{1, 2}, false, silentGap},
		{"a repeated message", quiet, 1, []int{1, 1, 2, 3}, false, wrongReply},
		{"disconnected above the limit", busy, softLimit, []int{1}, true, ""},
		{"disconnected below the limit", busy, softLimit / 4, []int{1}, true, disconnection},
		{"disconnected only after a gap", busy, softLimit, []int{2}, true, silentGap},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				pipe, _ := net.Pipe()
				s := newSubscriber(subscription{medium: channel, topic: tt.topic}, &conn{socket: &socket{Conn: pipe, run: new(atomic.Int64)}})
				l := newLane(0, 0)
				l.published[channel] = traffic{3, 3 * tt.size}
				for _, number := range tt.received {
					s.record(l.name, number, tt.size)
				}
				if tt.disconnected {
					s.err = io.EOF
					close(s.ended)
				}
				if err := s.finish([]*lane{l}); (err == nil) != (tt.want == "") || err != nil && kindOf(err) != tt.want {
					t.Errorf("got %v, want %q", err, tt.want)
				}
			})
		})
	}
}
