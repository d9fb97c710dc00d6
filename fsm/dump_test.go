package fsm

import (
	"bytes"
	"strconv"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/rdb"
)

// From version 8 on, DUMP does not compress a long string that shrinks little. Before, a script may
// have stored its payload, so that must stay as it was.
func TestDumpOfLongString(t *testing.T) {
	noise := priceData{}.text(1000)
	var b strings.Builder
	for i := 0; b.Len() <= 4<<20; i++ {
		b.WriteString(strconv.Itoa(i*7919) + noise[i%990:][:4] + strconv.Itoa(i))
	}
	value := b.String()
	for _, version := range []uint64{7, 8} {
		r := rigAt(t, version)
		r.run("SET", "k", value)
		payload := r.read0("DUMP", "k")
		if version == 7 && !bytes.Equal(payload, rdb.StringPayload(nil, []byte(value))) || version == 8 && len(payload) < len(value) {
			t.Errorf("version %d: a payload of %d bytes for %d", version, len(payload), len(value))
		}
		r.want("RESTORE", r.run("RESTORE", "copy", "0", string(payload)), "+OK")
		if string(r.read0("GET", "copy")) != value {
			t.Errorf("version %d: the restored value differs", version)
		}
	}
}
