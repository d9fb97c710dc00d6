package coldstore

import (
	"container/list"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftkv/raftkv/fsm"
)

// Only a call that BlockedFor knows of waits at the limit.
func TestCallsInFlightAreCountedAndLimited(t *testing.T) {
	for name, operation := range map[string]func(fsm.ColdFiles, fsm.ColdRef){
		"read":   func(fs fsm.ColdFiles, ref fsm.ColdRef) { _, _ = fs.Read(ref) },
		"scan":   func(fs fsm.ColdFiles, ref fsm.ColdRef) { _, _ = fs.NewScanner()(ref) },
		"write":  func(fs fsm.ColdFiles, _ fsm.ColdRef) { _ = fs.Append([][]byte{{1}}, make([]fsm.ColdRef, 1)) },
		"create": func(fs fsm.ColdFiles, _ fsm.ColdRef) { fs.Seal(); _ = fs.Append(nil, nil) },
		"remove": func(fs fsm.ColdFiles, ref fsm.ColdRef) { fs.Seal(); fs.Remove(ref.File) },
	} {
		synctest.Test(t, func(t *testing.T) {
			files := New(t.TempDir()).NewFiles()
			defer files.Close()
			_, refs := fill(t, files, 10)
			var hung []*list.Element
			for range maxBlocked {
				hung = append(hung, beginBlocked(readGrace))
			}
			var ended atomic.Bool
			go func() {
				operation(files, refs[0])
				ended.Store(true)
			}()
			if synctest.Wait(); ended.Load() {
				t.Errorf("a %s ran above the limit", name)
			}
			endBlocked(hung[0])
			if synctest.Wait(); !ended.Load() {
				t.Errorf("a %s still waits below the limit", name)
			}
			for _, read := range hung[1:] {
				endBlocked(read)
			}
		})
	}
}

func TestSlowWriteIsNoHang(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		check := func(when string, want time.Duration) {
			if got := BlockedFor(); got != want {
				t.Errorf("%s: got %v, want %v", when, got, want)
			}
		}
		defer endBlocked(beginBlocked(writeGrace))
		time.Sleep(writeGrace - 2*time.Second)
		check("during a slow write", 0)
		defer endBlocked(beginBlocked(readGrace))
		time.Sleep(time.Second)
		check("with a later read", time.Second)
		time.Sleep(time.Second)
		check("once the write hangs", writeGrace)
	})
}
