package request

import (
	"fmt"
	"io"
	"strings"
	"testing"
	"time"
)

// When the room is full, new commands are refused. Commands that have been arriving for a
// long time are cut off, the slowest first, but never a complete one.
func TestRoom(t *testing.T) {
	now := time.Unix(1000, 0)
	r := NewRoom(100, func() time.Time { return now })
	cut := make(chan string, 4)
	place := func(name string) *Place { return r.Place(func() { cut <- name }) }
	whole, slow, slower, late := place("whole"), place("slow"), place("slower"), place("late")
	take := func(p *Place, bytes int64, want bool) {
		t.Helper()
		if got := p.Take(bytes); got != want {
			t.Errorf("Take(%d) = %v with %d of 100 used", bytes, got, r.used)
		}
	}
	take(whole, 40, true)
	if !whole.Keep() {
		t.Error("a complete command was cut off")
	}
	take(slow, 30, true)
	take(slower, 20, true)
	take(slower, 31, false)
	take(late, 11, false)
	now = now.Add(slowAfter)
	take(late, 11, true)
	if got := <-cut; got != "slower" {
		t.Errorf("%s was cut", got)
	}
	if slower.Keep() || slower.Take(1) {
		t.Error("a command that was cut off continues")
	}
	take(late, 60, true)
	if got := <-cut; got != "slow" {
		t.Errorf("%s was cut", got)
	}
	take(late, 61, false)
	take(whole, 0, true)
	take(late, 100, true)
	take(late, 0, true)
	if r.used != 0 || len(r.places) != 0 || len(cut) != 0 {
		t.Errorf("%d bytes of %d places are left, %d were cut", r.used, len(r.places), len(cut))
	}
}

// A large command uses the room from its arrival until the next call of Next. If there is
// no room it is dropped as it arrives, but the commands around it are not.
func TestLargeCommandsShareRoom(t *testing.T) {
	const size = 8 << 20
	large := fmt.Sprintf("*1\r\n$%d\r\n%s\r\n", size, strings.Repeat("x", size))
	ping := "*1\r\n$4\r\nPING\r\n"
	lim := Limits{MaxBulk: 512 << 20, MaxCommand: 512 << 20}
	for _, tt := range []struct {
		room int64
		want string
	}{{size, "whole"}, {size / 2, "no room"}} {
		r := NewReader(strings.NewReader(ping + large + ping + large + ping))
		room := NewRoom(tt.room, time.Now)
		r.Share(room.Place(nil))
		var got []string
		for {
			frames, err := r.Next(lim)
			if err == io.EOF {
				break
			}
			if err != nil {
				t.Fatal(err)
			}
			for _, f := range frames {
				switch {
				case f.NoRoom && !f.TooLarge && f.Raw == nil:
					got = append(got, "no room")
				case string(f.Raw) == ping:
					got = append(got, "ping")
				case string(f.Raw) == large:
					got = append(got, "whole")
					if room.used < size-keptBuffer || room.used > tt.room {
						t.Errorf("%d bytes are taken for one of %d", room.used, len(large))
					}
				}
			}
		}
		if want := []string{"ping", tt.want, "ping", tt.want, "ping"}; fmt.Sprint(got) != fmt.Sprint(want) {
			t.Errorf("a room of %d: %v, want %v", tt.room, got, want)
		}
		if room.used != 0 {
			t.Errorf("%d bytes are still taken", room.used)
		}
	}
}
