//go:build integration

package fsm

import (
	"testing"

	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/resp"
)

func TestGrowthLimit(t *testing.T) {
	testGrowthLimit(t, newRig(t), "$-1", "$-1", aborted(resp.ErrGrowth))
	testGrowthLimit(t, rigAt(t, feature.AtomicLimits-1),
		"-ERR script writes more than 64 MB", "-ERR script takes more than 64 MB of memory", "*4 :1 :1 "+tooMuchGrowth+" :2")
}
