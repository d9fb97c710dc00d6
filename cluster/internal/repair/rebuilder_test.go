package repair

import (
	"errors"
	"testing"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm"
)

func TestRebuildHasTimeForTheLostKeys(t *testing.T) {
	const size = 500 << 30
	r := &Rebuilder{Machine: fsm.New(), Divergence: new(Divergence)}
	r.Divergence.lost.Store(&lostKeys{cause: errors.New("damaged"), bytes: size})
	if got, want := r.timeout(), api.BulkTimeout(size); got < want {
		t.Errorf("got %v, want at least %v", got, want)
	}
}
