package logstore

import (
	"bytes"
	"io"
	"testing"
)

func TestStagedSnapshot(t *testing.T) {
	for _, tt := range []struct {
		name        string
		index, term uint64
		withdrawn   bool
		wantTaken   bool
	}{
		{name: "same entry", index: 7, term: 2, wantTaken: true},
		{name: "other index", index: 6, term: 2},
		{name: "other term", index: 7, term: 3},
		{name: "withdrawn", index: 7, term: 2, withdrawn: true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			s, content := openSnapshots(t, t.TempDir(), 1), noise(blockSize+1)
			complete := create(t, s, 7, 2)
			defer complete.Cancel()
			_, err := complete.Write(content)
			check(t, err)
			staged := s.Stage(complete)
			if tt.withdrawn {
				staged.Withdraw()
			}

			sink := create(t, s, tt.index, tt.term) // as hashicorp/raft installs a snapshot
			defer sink.Cancel()
			_, err = io.Copy(sink, staged)
			if taken := staged.Withdraw(); taken != tt.wantTaken || (err == nil) != tt.wantTaken {
				t.Fatalf("taken: %v, with error %v; want %v", taken, err, tt.wantTaken)
			}
			if !tt.wantTaken {
				return
			}
			check(t, sink.Close())
			if got, err := readSnapshot(s, newest(t, s).ID); err != nil || !bytes.Equal(got, content) {
				t.Errorf("got %d bytes and %v, want %d bytes", len(got), err, len(content))
			}
		})
	}
}
