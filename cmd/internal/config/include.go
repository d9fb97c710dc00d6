package config

import (
	"maps"
	"path/filepath"
	"slices"

	"github.com/raftkv/raftkv/server/textfile"
)

// include is the line of a settings file that names a second one. So what all nodes share can be
// in one file, and what is a node's own in the other.
const include = "include"

// readIncluded adds the settings of the included file, if there is one. known are the valid
// names. A setting in both files is refused: one of the two lines would mislead its reader.
func (s *source) readIncluded(known []string) error {
	line, ok := s.file[include]
	if !ok {
		return nil
	}
	path := line.value
	if !filepath.IsAbs(path) {
		path = filepath.Join(filepath.Dir(s.path), path)
	}
	data, err := textfile.Read(path)
	if err != nil {
		return Usagef("%s: include %s: %v: name a YAML file that can be read", line.place(), path, err)
	}
	more, err := parseYAML(path, data, known)
	if err != nil {
		return err
	}
	if nested, ok := more[include]; ok {
		return Usagef("%s: an included file cannot include another", nested.place())
	}
	for _, name := range slices.Sorted(maps.Keys(more)) {
		if before, dup := s.file[name]; dup {
			return Usagef("%s: %s is also set in %s: remove one of the two", before.place(), name, more[name].place())
		}
		s.file[name] = more[name]
	}
	return nil
}
