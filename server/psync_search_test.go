package server

import (
	"fmt"
	"io"
	"strings"
	"testing"
)

// The starts of the auxiliary data of the types ft_index0 and scdtype00.
const indexesData, dictionariesData = "\xf7\x81\x7e\xdf\xe2\x9d\xd7\xb1\xd0", "\xf7\x81\xb1\xc7\x6d\xca\x97\xb4\xd0"

// followAs returns a replica of the given target, and its file.
func (s *testServer) followAs(target string) (*replica, string) {
	s.t.Helper()
	s.dial().roundTrip("CONFIG SET export-target "+target+"\r\n", "+OK\r\n")
	r, answer := s.psync(s.dial(), "", "?", -2)
	if _, err := fmt.Sscanf(answer, "+FULLRESYNC %s %d", &r.id, &r.offset); err != nil {
		s.t.Fatalf("%q: %v", answer, err)
	}
	return r, r.sizedFile()
}

func TestReplicaWithTheSearchModuleGetsIndexes(t *testing.T) {
	for target, want := range map[string]bool{
		"redis-8": true, "redis-7.2+search": true, "redis-8+no-indexes": false, "redis-7.4+json": false, "valkey-8+search": false, "auto": false,
	} {
		s := newTestServer(t)
		c := s.dial()
		c.roundTrip("FT.CREATE i SCHEMA t TEXT\r\nFT.DICTADD d a\r\n", "+OK\r\n:1\r\n")
		r, file := s.followAs(target)
		if strings.Contains(file, indexesData) != want || strings.Contains(file, dictionariesData) != want {
			t.Errorf("%s: got the file %q, want the module's data: %t", target, file, want)
		}
		c.roundTrip("FT.ALTER i SCHEMA ADD n NUMERIC\r\nFT.ALIASADD a i\r\nFT.DICTDEL d a\r\nFT.DROPINDEX i\r\nSET k v\r\n", "+OK\r\n+OK\r\n:1\r\n+OK\r\n+OK\r\n")
		if r.gets("SELECT 0"); want {
			r.gets("FT.ALTER i SCHEMA ADD n NUMERIC", "FT.ALIASUPDATE a i", "FT.DICTDEL d a", "FT.DROPINDEX i")
		}
		r.gets("SET k v")
	}
}

func TestReplicaResyncsInsteadOfLosingAnIndex(t *testing.T) {
	for _, command := range []string{"FT.ALTER i SCHEMA ADD g TAG INDEXMISSING", "FLUSHDB", "SWAPDB 0 1"} {
		s := newTestServer(t)
		c := s.dial()
		c.roundTrip("FT.CREATE i SCHEMA t TEXT\r\nSELECT 1\r\nSET k v\r\n", "+OK\r\n+OK\r\n+OK\r\n")
		r, _ := s.followAs("redis-7.2+search")
		c.roundTrip(command+"\r\n", "+OK\r\n")
		if rest, err := io.ReadAll(r.in); err != nil || strings.Contains(string(rest), strings.Fields(command)[0]) {
			t.Errorf("%s: got %q, %v, want the end of the stream", command, rest, err)
		}
	}
}
