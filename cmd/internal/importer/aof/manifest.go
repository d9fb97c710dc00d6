package aof

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/raftkv/raftkv/server/textfile"
)

// ErrManifest indicates a manifest that Redis would reject.
var ErrManifest = errors.New("invalid manifest")

const (
	manifestSuffix = ".manifest"
	maxManifest    = 1 << 20
)

// locate resolves path to a list of files in load order.
func locate(path string) ([]string, error) {
	info, err := os.Stat(path)
	switch {
	case err != nil:
		return nil, err
	case info.IsDir():
		return locateIn(path)
	case strings.HasSuffix(path, manifestSuffix):
		return Files(path)
	}
	if siblings, _ := manifests(filepath.Dir(path)); len(siblings) > 0 && strings.HasSuffix(path, ".incr.aof") {
		return nil, fmt.Errorf("%q is an incremental AOF with only the latest changes: specify its directory", path)
	}
	return []string{path}, nil
}

// locateIn accepts either the manifest's directory or a server's data directory with the default
// file names.
func locateIn(dir string) ([]string, error) {
	found, err := manifests(dir)
	if err != nil {
		return nil, err
	}
	if len(found) == 0 {
		found, _ = manifests(filepath.Join(dir, "appendonlydir")) // it may not exist
	}
	switch single := filepath.Join(dir, "appendonly.aof"); {
	case len(found) == 1:
		return Files(found[0])
	case len(found) > 1:
		return nil, fmt.Errorf("found several manifests; specify one of %q", found)
	case exists(single):
		return []string{single}, nil
	}
	return nil, fmt.Errorf("directory %q contains neither a *%s file nor appendonly.aof", dir, manifestSuffix)
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// manifests lists the manifests in dir, ignoring Redis's temporary files and macOS "._" files.
func manifests(dir string) (paths []string, err error) {
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		if name := e.Name(); strings.HasSuffix(name, manifestSuffix) && !strings.HasPrefix(name, "temp-") && !strings.HasPrefix(name, "._") {
			paths = append(paths, filepath.Join(dir, name))
		}
	}
	return paths, err
}

// Files returns the paths of the files that a manifest lists, in load order.
func Files(path string) ([]string, error) {
	if info, err := os.Stat(path); err == nil && (info.Size() > maxManifest || !info.Mode().IsRegular()) {
		return nil, fmt.Errorf("the file %q: %w: not a regular file of at most %d bytes", path, ErrManifest, maxManifest)
	}
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	names, err := parseManifest(string(textfile.Decode(text)))
	if err != nil {
		return nil, fmt.Errorf("the file %q: %w", path, err)
	}
	for i, name := range names {
		names[i] = filepath.Join(filepath.Dir(path), name)
	}
	return names, nil
}

// parseManifest returns the names of the base file and the incremental files. History files are
// awaiting deletion and are ignored. Source: redis/src/aof.c:aofLoadManifestFromFile.
func parseManifest(text string) ([]string, error) {
	var base, names []string
	var last int64
	seen := map[string]bool{}
	for i, line := range strings.Split(text, "\n") {
		if line = strings.TrimSpace(line); line == "" || line[0] == '#' {
			continue
		}
		f, problem := parseLine(line)
		switch {
		case problem != "":
		case f.kind == "h":
			continue
		case seen[f.name]:
			problem = "the file is listed twice"
		case f.kind == "b" && base != nil:
			problem = "duplicate base file"
		case f.kind == "b":
			base = []string{f.name}
		case f.kind != "i":
			problem = "the type must be b, i or h"
		case f.seq <= last:
			problem = "the incremental files are not in seq order"
		default:
			names, last = append(names, f.name), f.seq
		}
		if problem != "" {
			return nil, fmt.Errorf("%w: line %d: %s", ErrManifest, i+1, problem)
		}
		seen[f.name] = true
	}
	if len(seen) == 0 {
		return nil, fmt.Errorf("%w: no files listed", ErrManifest)
	}
	return slices.Concat(base, names), nil
}

// manifestEntry is one line of a manifest.
type manifestEntry struct {
	name, kind string
	seq        int64
}

// parseLine parses a line of key-value pairs. It ignores the extra keys that newer servers write.
func parseLine(line string) (f manifestEntry, problem string) {
	words, ok := split(line)
	if !ok {
		return f, "unterminated quote, or missing space after a closing quote"
	}
	for i := 0; i+1 < len(words); i += 2 {
		switch value := words[i+1]; strings.ToLower(words[i]) {
		case "file":
			f.name = value
		case "seq":
			f.seq, _ = strconv.ParseInt(value, 10, 64)
		case "type":
			f.kind = value
		}
	}
	switch {
	case len(words)%2 != 0 || f.name == "" || f.seq <= 0 || f.kind == "":
		return f, "expected file NAME seq NUMBER type b|i|h"
	case strings.ContainsAny(f.name, `/\`) || f.name == "." || f.name == "..":
		return f, "the file name is a path"
	}
	return f, ""
}

// split splits a line into words. Redis double-quotes names that contain spaces or special bytes,
// using Go-compatible escapes. Source: redis/src/sds.c:sdscatrepr.
func split(line string) (words []string, ok bool) {
	const spaces = " \t"
	for ; line != ""; line = strings.TrimLeft(line, spaces) {
		end := strings.IndexAny(line, spaces)
		if end < 0 {
			end = len(line)
		}
		word := line[:end]
		switch line[0] {
		case '"':
			quoted, err := strconv.QuotedPrefix(line)
			if err != nil {
				return nil, false
			}
			word, _ = strconv.Unquote(quoted) // validated by QuotedPrefix
			end = len(quoted)
		case '\'':
			if word, _, ok = strings.Cut(line[1:], "'"); !ok {
				return nil, false
			}
			end = len(word) + 2
		}
		if line = line[end:]; line != "" && !strings.Contains(spaces, line[:1]) {
			return nil, false
		}
		words = append(words, word)
	}
	return words, true
}
