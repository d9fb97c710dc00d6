package notify

import (
	"slices"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm"
)

func TestExpiredFieldsAreSplit(t *testing.T) {
	var in inbox
	s := Sender{HasSubscribers: func() bool { return true }, Deliver: in.deliver, Coalesce: in.together}
	fields := slices.Values(slices.Repeat([][]byte{[]byte("f")}, maxExpiredFields+1))
	s.Enqueue(fsm.ByEventFields, []fsm.Notification{{Event: "hexpired", Key: []byte("h"), Fields: fields}, {Event: "del", Key: []byte("h")}, {Event: "hset", Key: []byte("i"), Fields: fields}})
	s.Send()
	want := []string{
		"__subkeyevent@0__:hexpired 1:h|" + strings.Repeat("1:f,", maxExpiredFields-1) + "1:f 0",
		"__subkeyevent@0__:hexpired 1:h|1:f 0",
		"__subkeyevent@0__:hset 1:i|" + strings.Repeat("1:f,", maxExpiredFields) + "1:f 0",
	}
	if !slices.Equal(in.got, want) {
		t.Errorf("got %.60q, want %.60q", in.got, want)
	}
}
