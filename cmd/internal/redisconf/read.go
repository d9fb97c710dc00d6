// Package redisconf reads redis.conf files, ACL files and redis-server's command line, and
// translates their directives into RaftKV's settings. It does not validate the values of those
// settings, and knows nothing about the environment or YAML. See DESIGN.md.
package redisconf

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"

	"github.com/raftkv/raftkv/resp/request"
	"github.com/raftkv/raftkv/server/textfile"
)

// Limits on the input.
const (
	maxBytes  = 16 << 20 // of all files together
	maxFiles  = 1024
	maxDepth  = 16   // of nested includes
	maxDirLen = 4096 // each relative dir extends the path
)

// Directive is one line of a redis.conf, or one flag with its arguments.
type Directive struct {
	Name string // in lower case
	Args []string
	File string // empty for a flag
	Line int    // 0 if File is not a file, but another source such as a variable
	// FromFlag is set for a flag, and for the lines of a file that a flag includes.
	FromFlag bool
}

// Source describes where d was written.
func (d Directive) Source() string {
	if d.File == "" {
		return "command line"
	}
	if d.Line == 0 {
		return d.File
	}
	return fmt.Sprintf("%s, line %d", d.File, d.Line)
}

// errorf returns an error that starts with d's position and name.
func (d Directive) errorf(format string, args ...any) error {
	if d.File == "" {
		return fmt.Errorf("--%s: %w", d.Name, fmt.Errorf(format, args...))
	}
	return fmt.Errorf("%s: %s: %w", d.Source(), d.Name, fmt.Errorf(format, args...))
}

// A Reader collects directives in the order in which Redis applies them, and expands includes. The
// zero value is ready to use. Its errors are single lines.
type Reader struct {
	Directives []Directive
	// SkipDirs makes a directory count as an empty file, as in Redis. Docker mounts an empty directory in place of a file
	// that the host lacks. Skipped lists such directories.
	SkipDirs bool
	Skipped  []string

	dir       string        // the directory that Redis would be in now; see add
	including []fs.FileInfo // the files being read, outermost first
	files     int
	size      int
	fromFlag  bool
}

// ReadCommandLine adds the file, standard input and flags of c, in that order.
func (r *Reader) ReadCommandLine(c CommandLine, stdin io.Reader) error {
	if c.File != "" {
		if err := r.readFile(c.File, func(err error) error { return fmt.Errorf("cannot read %s: %w", c.File, err) }); err != nil {
			return err
		}
	}
	if c.Stdin {
		text, err := r.readAll(stdin)
		if err != nil {
			return fmt.Errorf("cannot read standard input: %w", err)
		}
		if err := r.Parse("standard input", text); err != nil {
			return err
		}
	}
	r.fromFlag = true
	defer func() { r.fromFlag = false }()
	return r.Add(c.Flags)
}

// Add adds directives that are already split into words.
func (r *Reader) Add(list []Directive) error {
	for _, d := range list {
		if err := r.add(d); err != nil {
			return err
		}
	}
	return nil
}

// Parse adds the directives in text, which must have been decoded by package textfile. file names
// it in messages.
func (r *Reader) Parse(file string, text []byte) error {
	return eachLine(file, text, func(line []byte, d Directive) error {
		words, ok := request.SplitArgs(line)
		if !ok {
			return fmt.Errorf("%s: unbalanced quotes, or no space after a closing quote", d.Source())
		}
		d.Name = strings.ToLower(string(words[0]))
		for _, word := range words[1:] {
			d.Args = append(d.Args, string(word))
		}
		return r.add(d)
	})
}

// eachLine calls fn with each line that is neither blank nor a comment, and its position.
func eachLine(file string, text []byte, fn func(line []byte, at Directive) error) error {
	at := Directive{File: file}
	for line := range bytes.Lines(text) {
		at.Line++
		if line = bytes.Trim(line, " \t\n\v\f"); len(bytes.TrimSpace(line)) == 0 || bytes.TrimSpace(line)[0] == '#' {
			continue
		}
		if bytes.IndexByte(line, 0) >= 0 { // Redis would silently drop the rest of the line
			return fmt.Errorf("%s: found a zero byte: this is not a text file", at.Source())
		}
		if err := fn(line, at); err != nil {
			return err
		}
	}
	return nil
}

func (r *Reader) add(d Directive) error {
	d.FromFlag = r.fromFlag
	switch {
	case d.Name == "include" && len(d.Args) != 1:
		return d.wrongArity()
	case d.Name == "include":
		return r.include(d)
	case d.Name == "dir" && len(d.Args) == 1 && d.Args[0] != "":
		r.dir = resolve(r.dir, d.Args[0]) // Redis changes its working directory at once
		if len(r.dir) > maxDirLen {
			return d.errorf("the path is longer than %d bytes", maxDirLen)
		}
		d.Args = []string{r.dir}
	}
	r.Directives = append(r.Directives, d)
	return nil
}

// include reads the files that an include directive names. As in Redis, a pattern may match
// nothing, and a relative path does not depend on the location of the including file.
func (r *Reader) include(d Directive) error {
	paths := []string{resolve(r.dir, d.Args[0])}
	if strings.ContainsAny(d.Args[0], "*?[") {
		var err error
		if paths, err = glob(paths[0]); err != nil {
			return d.errorf("%q: %w", d.Args[0], err)
		}
	}
	for _, path := range paths {
		if err := r.readFile(path, func(err error) error { return d.errorf("cannot read %q: %w", path, err) }); err != nil {
			return err
		}
	}
	return nil
}

// glob is like filepath.Glob, but follows glob(3): a wildcard does not match the leading dot of a
// file name, such as that of an editor's swap file, and [!a] negates.
func glob(pattern string) ([]string, error) {
	paths, err := filepath.Glob(strings.ReplaceAll(pattern, "[!", "[^"))
	hidden := func(path string) bool { return strings.HasPrefix(filepath.Base(path), ".") }
	if !hidden(pattern) {
		paths = slices.DeleteFunc(paths, hidden)
	}
	return paths, err
}

// readFile parses a file. wrap adds context to errors that concern the file as a whole.
func (r *Reader) readFile(path string, wrap func(error) error) error {
	text, info, err := r.load(path)
	switch {
	case r.SkipDirs && errors.Is(err, syscall.EISDIR):
		r.Skipped = append(r.Skipped, path)
		return nil
	case err != nil:
		return wrap(err)
	case slices.ContainsFunc(r.including, func(outer fs.FileInfo) bool { return os.SameFile(outer, info) }):
		return wrap(errors.New("the file includes itself, directly or through other files"))
	case len(r.including) > maxDepth:
		return wrap(fmt.Errorf("includes are nested more than %d deep", maxDepth))
	}
	r.including = append(r.including, info)
	defer func() { r.including = r.including[:len(r.including)-1] }()
	return r.Parse(path, text)
}

// load returns the decoded text of a file. Its errors omit the path.
func (r *Reader) load(path string) (text []byte, info fs.FileInfo, err error) {
	defer func() {
		if onPath, ok := errors.AsType[*fs.PathError](err); ok {
			err = onPath.Err
		}
	}()
	if r.files++; r.files > maxFiles {
		return nil, nil, fmt.Errorf("too many configuration files (limit %d)", maxFiles)
	}
	f, err := os.Open(path)
	if err != nil {
		return nil, nil, err
	}
	defer f.Close()
	if info, err = f.Stat(); err == nil {
		text, err = r.readAll(f)
	}
	return text, info, err
}

func (r *Reader) readAll(from io.Reader) ([]byte, error) {
	data, err := io.ReadAll(io.LimitReader(from, int64(maxBytes-r.size+1)))
	if r.size += len(data); r.size > maxBytes {
		return nil, fmt.Errorf("configuration is too large (limit %d MiB)", maxBytes>>20)
	}
	return textfile.Decode(data), err
}

// resolve returns path as seen from dir. An empty path stays empty.
func resolve(dir, path string) string {
	if path == "" || filepath.IsAbs(path) {
		return path
	}
	return filepath.Join(dir, path)
}

// ReadUsers returns the user directives of an ACL file. As in Redis, quotes have no special meaning
// there.
func ReadUsers(path string) (users []Directive, err error) {
	text, _, err := new(Reader).load(path)
	if err != nil {
		return nil, fmt.Errorf("cannot read %q: %w", path, err)
	}
	err = eachLine(path, text, func(line []byte, d Directive) error {
		words := strings.FieldsFunc(string(line), func(r rune) bool { return r == ' ' || r == '\t' })
		if len(words) < 2 || !strings.EqualFold(words[0], "user") {
			return fmt.Errorf("%s: expected the word user, a name and rules%s", d.Source(), invisibleHint(string(line)))
		}
		d.Name, d.Args = "user", words[1:]
		users = append(users, d)
		return nil
	})
	return users, err
}

// invisibleHint returns an error suffix that describes an invisible character in text, if any.
func invisibleHint(text string) string {
	if _, what, _ := textfile.FindInvisible([]byte(text)); what != "" {
		return "; the line contains " + what
	}
	return ""
}

var directiveName = regexp.MustCompile(`^[A-Za-z][\w-]*$`)

// IsConf reports whether text looks like a redis.conf rather than YAML: its first setting is a name
// followed by a space instead of a colon.
func IsConf(text []byte) bool {
	for line := range bytes.Lines(text) {
		if words := strings.Fields(string(line)); len(words) > 0 && words[0][0] != '#' {
			return directiveName.MatchString(words[0]) && len(words) > 1 && words[1] != ":"
		}
	}
	return false
}
