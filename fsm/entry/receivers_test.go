package entry

import (
	"testing"

	"github.com/raftkv/raftkv/fsm/feature"
)

func TestReceiversAreTheSameOnEveryReplica(t *testing.T) {
	const now, before = feature.ScriptReceivers, feature.ScriptReceivers - 1
	for _, tt := range []struct {
		version uint16
		shard   bool
		channel string
		want    int64
	}{
		{now, false, "news", 300},
		{now, true, "news", 2},
		{now, false, "quiet", 0},
		{now, false, "unrecorded", 1},
		{before, false, "news", 1},
		{before, false, "quiet", 1},
	} {
		proposed := &Batch{Version: tt.version, Subscribers: true}
		proposed.SetReceivers([][]byte{[]byte("news"), []byte("quiet")}, []int{300, 0}, []int{2, 0})
		logged, err := Decode(Append(nil, proposed))
		if err != nil {
			t.Fatal(err)
		}
		a, b := proposed.ReceiversOf(tt.shard, []byte(tt.channel)), logged.ReceiversOf(tt.shard, []byte(tt.channel))
		if a != tt.want || b != tt.want {
			t.Errorf("%+v: got %d on the proposer and %d on a replica", tt, a, b)
		}
	}
}
