package clusterwide

import (
	"slices"

	"github.com/raftkv/raftkv/server/observe/keycost"
)

// reportedKeys is the number of keys per metric that each node contributes. It exceeds what a client
// can ask for, because a key may be hot only in the sum.
const reportedKeys = 8 * keycost.MaxCount

var hotKeysTopic = topic[int, keycost.Report]{"hotkeys.get", func(s *Service, n int) keycost.Report {
	return s.sh.KeyCosts.Report(n)
}}

// HotKeys returns the sum of the latest run of HOTKEYS.
func (v View) HotKeys() (keycost.Report, error) {
	g := hotKeysTopic.gather(v, reportedKeys)
	return keycost.Merge(g.answers), g.err
}

// HotKeysState is like HotKeys, but returns no keys.
func (v View) HotKeysState() keycost.Report { return keycost.Merge(hotKeysTopic.gather(v, 0).answers) }

var startHotKeysTopic = topic[keycost.Options, bool]{"hotkeys.start", func(s *Service, o keycost.Options) bool {
	s.sh.KeyCosts.Start(o)
	return true
}}

// StartHotKeys begins a run. If two runs are started concurrently, all nodes keep the later one.
func (v View) StartHotKeys(o keycost.Options) error {
	g := startHotKeysTopic.gather(v, o)
	return g.failure()
}

var stopHotKeysTopic = topic[bool, bool]{"hotkeys.stop", func(s *Service, _ bool) bool { return s.sh.KeyCosts.Stop() }}

// StopHotKeys ends the run in progress, and reports whether there was one.
func (v View) StopHotKeys() (bool, error) {
	g := stopHotKeysTopic.gather(v, true)
	return slices.Contains(g.answers, true), g.failure()
}

var resetHotKeysTopic = topic[bool, bool]{"hotkeys.reset", func(s *Service, _ bool) bool {
	s.sh.KeyCosts.Reset()
	return true
}}

// ResetHotKeys discards the last run.
func (v View) ResetHotKeys() error {
	g := resetHotKeysTopic.gather(v, true)
	return g.failure()
}
