package config

import (
	"maps"
	"path/filepath"
	"slices"

	"github.com/raftkv/raftkv/server/textfile"
)

// includeKey is the config file key that names a second file. It lets operators keep cluster-wide
// and per-node settings apart.
const includeKey = "include"

// readIncluded merges the settings of the included file, if any. known lists the valid names. A
// setting that appears in both files is an error, since one of the two lines would be silently
// ignored.
func (s *resolver) readIncluded(known []string) error {
	line, ok := s.file[includeKey]
	if !ok {
		return nil
	}
	path := line.value
	if !filepath.IsAbs(path) {
		path = filepath.Join(filepath.Dir(s.path), path)
	}
	data, err := textfile.Read(path)
	if err != nil {
		return Usagef("%s: include %s: %v: specify a readable YAML file", line.position(), path, err)
	}
	more, err := parseYAML(path, data, known)
	if err != nil {
		return err
	}
	if nested, ok := more[includeKey]; ok {
		return Usagef("%s: an included file cannot include another", nested.position())
	}
	for _, name := range slices.Sorted(maps.Keys(more)) {
		if before, dup := s.file[name]; dup {
			return Usagef("%s: %s is also set in %s: remove one of the two", before.position(), name, more[name].position())
		}
		s.file[name] = more[name]
	}
	return nil
}
