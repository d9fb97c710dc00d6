package saver

import (
	"fmt"
	"slices"
	"strings"

	"github.com/raftkv/raftkv/cmd/internal/redisfiles"
	"github.com/raftkv/raftkv/fsm/rdb/indexes"
	"github.com/raftkv/raftkv/fsm/rdb/rdbfile"
	"github.com/raftkv/raftkv/server/backup"
)

// searchRelease returns the search module for which the files have indexes. first is the preferred target.
func (s *Saver) searchRelease(first rdbfile.Target) indexes.Release {
	if s.target != "" {
		return first.Search().Release
	}
	return searchOf(s.Files.Server(), first, s.LoadsSearch)
}

// searchOf returns the search module of server, which is as in redisfiles.Set.Server and has the given target. Redis 8 and
// an unknown Redis are assumed to have one: a server without it refuses the files and says why, whereas a server with it
// would silently start without its indexes.
func searchOf(server string, target rdbfile.Target, loaded bool) indexes.Release {
	var major, minor int
	_, _ = fmt.Sscanf(server, "redis %d.%d", &major, &minor)
	switch {
	case target == rdbfile.Target{}:
		return indexes.Search80
	case major > 8 || major == 8 && minor >= 2:
		return indexes.Search82
	case major == 8 || loaded || strings.HasSuffix(server, redisfiles.WithSearch):
		return target.WithModules().Search().Release
	}
	return indexes.None
}

// reportIndexes logs what Redis makes of the search indexes and spelling dictionaries in b, if that has changed.
func (s *Saver) reportIndexes(b *backup.Backup) {
	state := slices.Concat([]string{fmt.Sprint(b.NeedsSearch)}, b.SearchCommands, b.SearchLosses)
	if slices.Equal(state, s.indexes) {
		return
	}
	if s.indexes = state; len(b.SearchCommands) > 0 {
		s.Log.Warn("Redis's files omit the search indexes; if that server has Redis's search module, name it in export-target, as in redis-7.4+json+search, "+
			"or else run these commands after a return", "commands", strings.Join(b.SearchCommands, "\n"))
	}
	if b.NeedsSearch {
		s.Log.Warn("Redis's files contain search indexes or spelling dictionaries, so a server needs the search module to load them; " +
			"for a server without it, set export-target, as in redis-8" + rdbfile.NoIndexes)
	}
	for _, loss := range b.SearchLosses {
		s.Log.Warn("Redis's files change or omit a search index", "which", loss)
	}
}
