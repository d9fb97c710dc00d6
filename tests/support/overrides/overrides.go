// Package overrides configures a keyspace in a test that has no cluster to hold the settings.
package overrides

import "github.com/raftkv/raftkv/fsm/system"

// Settings maps names of cluster settings to values. All other settings have their defaults.
type Settings map[string]int

// Setting implements keyspace.Settings.
func (s Settings) Setting(name string) int64 {
	if n, ok := s[name]; ok {
		return int64(n)
	}
	return (*system.State)(nil).Setting(name)
}

// SettingText implements keyspace.Settings.
func (s Settings) SettingText(string) string { return "" }

// Entries returns settings under which hashes, sets and sorted sets of more than n members are tables.
func Entries(n int) Settings {
	return Settings{
		"hash-max-listpack-entries": n, "set-max-intset-entries": n, "set-max-listpack-entries": n, "zset-max-listpack-entries": n,
	}
}
