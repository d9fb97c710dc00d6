package script

import (
	"bytes"
	"cmp"
	"errors"
	"slices"
	"strings"

	"github.com/raftkv/raftkv/fsm/lua"
	"github.com/raftkv/raftkv/resp"
)

// These limits apply to all libraries combined. They bound the cost of FUNCTION RESTORE and node
// startup, which load every library at once.
const (
	// MaxLibraryBytes caps the total source size.
	MaxLibraryBytes = 64 << 20
	maxFunctions    = 10_000
	maxLoadSteps    = 200_000_000
)

// Library is an immutable function library.
type Library struct {
	Name      string
	Code      []byte // including the shebang line
	Functions []*Function
	API       API

	proto     *lua.Proto
	codeBytes int  // the size of proto
	steps     int  // steps taken to register its functions
	heapBytes int  // bounds the Lua heap of a loaded instance
	publishes bool // see Function.MayPublish
}

// memory estimates the size of lib, without a loaded instance.
func (lib *Library) memory() int64 {
	n := len(lib.Code) + lib.codeBytes
	for _, f := range lib.Functions {
		n += 2*len(f.Name) + len(f.Description)
	}
	return int64(n)
}

// Function is a registered function. Its name is case-insensitive.
type Function struct {
	Name        string
	Description string
	Described   bool // Description was given
	Flags

	folded  string // Name in lower case
	library *Library
	index   int // in library.Functions
}

// Libraries is an immutable set of function libraries, and part of the replicated state. The zero
// value is empty.
type Libraries struct {
	list      sortedList[*Library]  // sorted by name
	functions sortedList[*Function] // sorted by folded name
	bytes     int
	steps     int
	memory    int64
}

// Function returns the named function, or nil.
func (l Libraries) Function(name []byte) *Function {
	f, _, _ := findIn(l.functions, func(f *Function) int { return compareFold(f.folded, name) })
	return f
}

// compareFold compares folded, which must be lower case, with name, ignoring name's case.
func compareFold(folded string, name []byte) int {
	for i := range min(len(folded), len(name)) {
		if c := cmp.Compare(folded[i], lower(name[i])); c != 0 {
			return c
		}
	}
	return cmp.Compare(len(folded), len(name))
}

func lower(c byte) byte {
	if 'A' <= c && c <= 'Z' {
		c += 'a' - 'A'
	}
	return c
}

// List returns the libraries, sorted by name. The caller must not modify them.
func (l Libraries) List() []*Library { return flatten(l.list.runs) }

// Len returns the number of libraries.
func (l Libraries) Len() int { return l.list.len }

// Unshared is like calling List on both sets, but may omit libraries that both have. If one set derives from the
// other by a single change, it omits nearly all.
func (l Libraries) Unshared(other Libraries) (own, others []*Library) {
	return unshared(l.list, other.list)
}

// Same reports whether both sets hold the same libraries. A library that was loaded again is not the same.
func (l Libraries) Same(other Libraries) bool { return slices.Equal(l.Unshared(other)) }

// Codes returns the source of each library, sorted by library name.
func (l Libraries) Codes() [][]byte {
	codes := make([][]byte, l.Len())
	for i, lib := range l.List() {
		codes[i] = lib.Code
	}
	return codes
}

// APIs returns the API of each library, in the order of Codes.
func (l Libraries) APIs() []byte {
	apis := make([]byte, l.Len())
	for i, lib := range l.List() {
		apis[i] = byte(lib.API)
	}
	return apis
}

// Has reports whether l has a library with each of the given sources.
func (l Libraries) Has(codes ...[]byte) bool {
	return !slices.ContainsFunc(codes, func(code []byte) bool {
		name, _, _ := parseLibraryHeader(code)
		lib, _, ok := l.find(name)
		return !ok || string(lib.Code) != string(code)
	})
}

// Count returns the number of functions.
func (l Libraries) Count() int { return l.functions.len }

// Bytes returns the total source size.
func (l Libraries) Bytes() int { return l.bytes }

func (l Libraries) find(name string) (lib *Library, at place, ok bool) {
	return findIn(l.list, func(lib *Library) int { return cmp.Compare(lib.Name, name) })
}

func (l Libraries) findFunction(folded string) (at place, ok bool) {
	_, at, ok = findIn(l.functions, func(f *Function) int { return cmp.Compare(f.folded, folded) })
	return at, ok
}

// Without returns l without the named library. ok is false if there is no such library.
func (l Libraries) Without(name string) (rest Libraries, ok bool) {
	removed, at, ok := l.find(name)
	if !ok {
		return l, false
	}
	rest = Libraries{removeAt(l.list, at), l.functions, l.bytes - len(removed.Code), l.steps - removed.steps, l.memory - removed.memory()}
	for _, f := range removed.Functions {
		at, _ := rest.findFunction(f.folded)
		rest.functions = removeAt(rest.functions, at)
	}
	return rest, true
}

// LoadLibrary calls l.Load if there is memory to compile, run and keep the library, and charges the work to the Runner.
func (c *Context) LoadLibrary(l *Libraries, code []byte, replace bool) (*Library, error) {
	m := c.Limits.Meter.Parsing()
	if _, source, err := parseLibraryHeader(code); err == nil && len(code) <= MaxSource {
		peak, kept := lua.CompileMemory(source)
		if !m.CanParse(peak) || !m.Reserve(len(code)+kept) || c.outgrows(source, m.Allowance()) {
			return nil, resp.ErrWorkingMemory
		}
	}
	before := *l
	lib, err := l.Load(code, APIOf(c.ClusterVersion), replace)
	if lib != nil {
		c.Runner.Steps += lib.LoadSteps() + l.Count()
	} else {
		c.Runner.Steps += loadLimits.Steps // assume that the failed load used all its steps
	}
	loaded := *l
	// l may be the cache's own Libraries. Restore it for now, so that the check below sees the cache's old size.
	*l = before
	total := loaded.memory
	if l != &c.Cache.Libraries {
		total += c.Cache.Libraries.memory
	}
	if loaded.memory > before.memory && !m.MayDefine(total-c.Cache.Libraries.memory, total) {
		return nil, resp.LimitError("OOM the libraries of functions would take more memory than a node has free")
	}
	*l = loaded
	return lib, err
}

// outgrows reports whether a library's top-level code needs more than the given memory. It finds out with a separate
// trial run. The real run cannot take a lower limit: it must have the same limits, and so the same cost, as the run
// that loads the library from a snapshot.
func (c *Context) outgrows(source []byte, memory int64) bool {
	if memory >= int64(loadLimits.Memory) {
		return false
	}
	proto, err := lua.Compile("@user_function", source)
	if err != nil {
		return false
	}
	r, lib := new(Runner), &Library{API: APIOf(c.ClusterVersion), proto: proto}
	_, err = r.load(lib, r.newInterpreter(lib.API), lua.Limits{Steps: loadLimits.Steps, Memory: int(memory)})
	_, limited := errors.AsType[lua.LimitError](err)
	if limited {
		c.Runner.Steps += loadLimits.Steps
	}
	return limited
}

// LoadSteps returns the cost of compiling and running the library in a new interpreter.
func (lib *Library) LoadSteps() int {
	const newState, perByte = 5000, 4
	return newState + perByte*len(lib.Code) + lib.steps
}

// Load compiles and adds a library. It overwrites a library of the same name only if replace is
// set.
func (l *Libraries) Load(code []byte, api API, replace bool) (*Library, error) {
	name, rest, err := parseLibraryHeader(code)
	if err != nil {
		return nil, err
	}
	if _, _, exists := l.find(name); exists && !replace {
		return nil, resp.Error("ERR Library '" + name + "' already exists")
	}
	lib, err := load(name, code, rest, api)
	if err != nil {
		return nil, err
	}
	with, err := l.with(lib)
	if err == nil {
		*l = with
	}
	return lib, err
}

// Reload is like Load without replace, but takes the library from compiled if it has the same code and API there.
// Loading is deterministic, so the result is the same.
func (l *Libraries) Reload(code []byte, api API, compiled Libraries) error {
	name, _, _ := parseLibraryHeader(code)
	lib, _, known := compiled.find(name)
	if _, _, exists := l.find(name); exists || !known || lib.API != api || !bytes.Equal(lib.Code, code) {
		_, err := l.Load(code, api, false)
		return err
	}
	with, err := l.with(lib)
	if err == nil {
		*l = with
	}
	return err
}

// with returns l with lib, replacing any library of the same name.
func (l Libraries) with(lib *Library) (Libraries, error) {
	l, _ = l.Without(lib.Name)
	switch {
	case l.bytes+len(lib.Code) > MaxLibraryBytes:
		return l, resp.LimitError("ERR the libraries of functions would take more than 64 MB")
	case l.functions.len+len(lib.Functions) > maxFunctions:
		return l, resp.LimitError("ERR there would be more than 10,000 functions")
	case l.steps+lib.steps > maxLoadSteps:
		return l, resp.LimitError("ERR the libraries of functions would take more than 200,000,000 steps to load")
	}
	_, at, _ := l.find(lib.Name)
	next := Libraries{insertAt(l.list, at, lib), l.functions, l.bytes + len(lib.Code), l.steps + lib.steps, l.memory + lib.memory()}
	for _, f := range lib.Functions {
		at, taken := next.findFunction(f.folded)
		if taken {
			return l, resp.Error("ERR Function " + f.Name + " already exists")
		}
		next.functions = insertAt(next.functions, at, f)
	}
	return next, nil
}

// Join returns the union of l and others. A name conflict is an error unless replace is set.
func (l Libraries) Join(others Libraries, replace bool) (Libraries, error) {
	for _, lib := range others.List() {
		if _, _, exists := l.find(lib.Name); exists && !replace {
			return l, resp.Error("ERR Library " + lib.Name + " already exists")
		}
		l, _ = l.Without(lib.Name) // remove all first: a function may have moved between libraries
	}
	for _, lib := range others.List() {
		var err error
		if l, err = l.with(lib); err != nil {
			return l, err
		}
	}
	return l, nil
}

// isName reports whether s is a valid library or function name.
func isName(s string) bool {
	return s != "" && !strings.ContainsFunc(s, func(c rune) bool {
		return !('a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || '0' <= c && c <= '9' || c == '_')
	})
}

// errName is the error text for an invalid library or function name.
const errName = "Library names can only contain letters, numbers, or underscores(_) and must be at least one character long"

// parseLibraryHeader parses a library's shebang line. rest starts at that line's newline, which preserves line
// numbers.
func parseLibraryHeader(code []byte) (name string, rest []byte, err error) {
	line, _, whole := strings.Cut(string(code), "\n")
	if !strings.HasPrefix(line, "#!") {
		return "", nil, resp.Error("ERR Missing library metadata")
	}
	words, ok := splitWords(line)
	if !whole || strings.Contains(line, "\x00") || !ok {
		return "", nil, resp.Error("ERR Invalid library metadata")
	}
	named := false
	for _, word := range words[1:] {
		switch {
		case len(word) < 5 || !strings.EqualFold(word[:5], "name="):
			return "", nil, resp.Error("ERR Invalid metadata value given: " + word)
		case named:
			return "", nil, resp.Error("ERR Invalid metadata value, name argument was given multiple times")
		}
		name, named = word[5:], true
	}
	switch engine := words[0][2:]; {
	case !named:
		err = resp.Error("ERR Library name was not given")
	case !isName(name):
		err = resp.Error("ERR " + errName)
	case !strings.EqualFold(engine, "lua"):
		err = resp.Error("ERR Engine '" + engine + "' not found")
	}
	return name, code[len(line):], err
}

// splitWords splits a line at whitespace. A word, or its tail, may be quoted. ok is false if a
// quote is unbalanced.
func splitWords(line string) (words []string, ok bool) {
	for line = strings.TrimLeft(line, spaces); line != ""; line = strings.TrimLeft(line, spaces) {
		end := strings.IndexAny(line, spaces+`"'`)
		if end < 0 {
			end = len(line)
		}
		word, rest := line[:end], line[end:]
		if rest != "" && strings.ContainsAny(rest[:1], `"'`) {
			quoted, after, closed := strings.Cut(rest[1:], rest[:1])
			if !closed || after != "" && !strings.ContainsAny(after[:1], spaces) {
				return nil, false
			}
			word, rest = word+quoted, after
		}
		words, line = append(words, word), rest
	}
	return words, true
}

const spaces = " \t\n\v\f\r"
