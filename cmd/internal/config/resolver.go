package config

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/alecthomas/kong"
	"github.com/goccy/go-yaml"
	"github.com/goccy/go-yaml/ast"
	"github.com/goccy/go-yaml/parser"

	"github.com/raftkv/raftkv/server/textfile"
)

// resolver is a kong.Resolver that supplies flags missing from the command line, first from the
// environment and then from the YAML file.
type resolver struct {
	nodeFlags []*kong.Flag      // the node's flags when parsing a subcommand, otherwise nil
	env       map[string]string // non-empty variables only
	loaded    bool
	file      map[string]fileSetting
	path      string
	origin    map[string]string // origin of each flag's value, for error messages
	inert     map[string]string // raw values of inert settings
}

// fileSetting is a value from a config file, with its position.
type fileSetting struct {
	value string
	path  string
	line  int
}

func (s fileSetting) position() string { return fmt.Sprintf("%s, line %d", s.path, s.line) }

func newResolver(environ []string) *resolver {
	s := &resolver{env: make(map[string]string), origin: make(map[string]string), inert: make(map[string]string)}
	for _, e := range environ {
		// Treat empty variables as unset, because container tools often define them.
		if name, value, _ := strings.Cut(e, "="); value != "" {
			s.env[name] = value
		}
	}
	return s
}

// newNodeResolver returns a resolver that gives a subcommand access to a node's settings.
func newNodeResolver(environ []string) (*resolver, error) {
	flags, err := nodeFlags()
	s := newResolver(environ)
	s.nodeFlags = flags
	return s, err
}

// envName returns the environment variable for a flag.
func envName(flag string) string {
	return "RAFTKV_" + strings.ToUpper(strings.ReplaceAll(flag, "-", "_"))
}

// Validate implements kong.Resolver. The file is validated when it is loaded instead.
func (s *resolver) Validate(*kong.Application) error { return nil }

// Resolve implements kong.Resolver. It returns nil if neither environment nor file sets
// the flag.
func (s *resolver) Resolve(ctx *kong.Context, _ *kong.Path, flag *kong.Flag) (any, error) {
	if flag.Name == "help" || flag.Name == "version" {
		return nil, nil
	}
	if s.nodeFlags != nil && !slices.Contains(settingNames(s.nodeFlags), flag.Name) {
		return nil, nil
	}
	if !s.loaded {
		s.loaded = true
		if err := s.load(ctx); err != nil {
			return nil, err
		}
	}
	if v, ok := s.env[envName(flag.Name)]; ok {
		s.origin[flag.Name] = envName(flag.Name) + " in the environment"
		return v, nil
	}
	if v, ok := s.file[flag.Name]; ok {
		s.origin[flag.Name] = v.position()
		return v.value, nil
	}
	return nil, nil
}

// secrets reports whether the main config file contains a secret, even an overridden one, and
// returns the path of the included file if that file does.
func (s *resolver) secrets() (inFile bool, included string) {
	for _, name := range []string{"requirepass", "join-token", "masterauth"} {
		if one, ok := s.file[name]; ok && one.value != "" && one.path == s.path {
			inFile = true
		} else if ok && one.value != "" {
			included = one.path
		}
	}
	return inFile, included
}

// wrongTypePattern matches kong's error for a value of the wrong type, without the strconv or time error
// that may follow.
var wrongTypePattern = regexp.MustCompile(`^(--[a-z-]+): expected (?:a valid )?(duration|64 bit int)(?: value)? but got ("[^"]*")`)

// flagAsValuePattern matches kong's error for a flag that appears where a value was expected.
var flagAsValuePattern = regexp.MustCompile(`^(--[a-z-]+): expected .* but got "(-[^"]*)" \((?:long|short) flag\)`)

var valueKinds = map[string]string{
	"duration":   "duration: write a number and its unit, for example 3s or 500ms",
	"64 bit int": "whole number",
}

// explain rewrites a kong error as one line that names the origin of the value.
func (s *resolver) explain(err error) error {
	var usage usageError
	if errors.As(err, &usage) {
		return usage // drop kong's prefix, which names an unrelated flag
	}
	text := strings.ReplaceAll(err.Error(), "\n", " ")
	if name, _, missing := strings.Cut(text, `: expected`); missing && strings.HasSuffix(text, `but got "EOL" (<EOL>)`) {
		text = name + ": the value is missing"
	}
	if m := flagAsValuePattern.FindStringSubmatch(text); m != nil {
		text = m[1] + ": the value is missing: " + m[2] + " is a flag"
	}
	if m := wrongTypePattern.FindStringSubmatch(text); m != nil {
		text = m[1] + ": " + m[3] + " is not a " + valueKinds[m[2]]
	}
	if name, unknown := strings.CutPrefix(text, "unknown flag "); unknown && redisFlags[name] != "" {
		text = "unknown flag " + name + ": use " + redisFlags[name]
	}
	return s.withOrigin(Usagef("%s (see raftkv --help)", text))
}

// redisFlags maps Redis flags to their RaftKV equivalents.
var redisFlags = map[string]string{
	"--port": "--resp-addr HOST:PORT", "--bind": "--resp-addr HOST:PORT", "--dir": "--data-dir DIR",
}

// withOrigin adds the origin of a setting (an environment variable or a file and line) to an error
// that starts with the setting's flag name. Other errors, and errors about command-line flags, are
// returned unchanged.
func (s *resolver) withOrigin(err error) error {
	if err == nil {
		return nil
	}
	text, ok := strings.CutPrefix(err.Error(), "--")
	name, _, _ := strings.Cut(strings.ReplaceAll(text, ":", " "), " ")
	if where := s.origin[name]; ok && where != "" {
		return Usagef("%s: %s", where, text)
	}
	return err
}

// load reads the file named by --config or RAFTKV_CONFIG, if any.
func (s *resolver) load(ctx *kong.Context) error {
	s.path = s.env[envName("config")]
	for _, p := range ctx.Path {
		if p.Flag != nil && p.Flag.Name == "config" {
			s.path, _ = ctx.FlagValue(p.Flag).(string)
		}
	}
	if s.path == "" {
		return nil
	}
	data, err := textfile.Read(s.path)
	if err != nil {
		return Usagef("--config %s: %v: specify a readable YAML file", s.path, err)
	}
	flags := ctx.Model.Flags
	if s.nodeFlags != nil {
		flags = s.nodeFlags
	}
	names := slices.DeleteFunc(settingNames(flags), func(name string) bool { return name == "config" })
	names = slices.Concat(names, inertNames(), []string{includeKey})
	if s.file, err = parseYAML(s.path, data, names); err != nil {
		return err
	}
	return s.readIncluded(names)
}

// parseYAML parses a flat mapping of settings to values. known lists the valid names.
func parseYAML(path string, data []byte, known []string) (map[string]fileSetting, error) {
	file, err := parser.ParseBytes(data, 0)
	if err != nil {
		line, what, plain := textfile.FindInvisible(data)
		if _, otherwise := parser.ParseBytes(plain, 0); what != "" && otherwise == nil {
			return nil, Usagef("%s, line %d: found %s: replace it with an ordinary space, or remove it", path, line, what)
		}
		return nil, Usagef("%s%s", path, describeYAMLError(err))
	}
	found := make(map[string]fileSetting)
	if len(file.Docs) > 1 {
		return nil, Usagef("%s: the file must hold one YAML document, not %d", path, len(file.Docs))
	}
	for _, doc := range file.Docs {
		var entries []*ast.MappingValueNode
		switch body := doc.Body.(type) {
		case nil, *ast.CommentGroupNode, *ast.NullNode:
		case *ast.MappingNode:
			entries = body.Values
		case *ast.MappingValueNode:
			entries = []*ast.MappingValueNode{body}
		default:
			return nil, Usagef("%s: write one setting per line, for example node-id: node1", path)
		}
		for _, e := range entries {
			if err := addSetting(found, path, e, known); err != nil {
				return nil, err
			}
		}
	}
	return found, nil
}

// describeYAMLError formats a YAML syntax error with its position and a hint. The result is meant
// to follow the file name.
func describeYAMLError(err error) string {
	const hint = "this is not valid YAML: write one setting per line, for example node-id: node1"
	line, _, _ := strings.Cut(yaml.FormatError(err, false, false), "\n")
	text := strings.Join(strings.Fields(line), " ")
	m := yamlPosition.FindStringSubmatch(text)
	if m == nil {
		return fmt.Sprintf(": %s (%s)", hint, text)
	}
	return fmt.Sprintf(", line %s: %s (column %s: %s)", m[1], hint, m[2], m[3])
}

var yamlPosition = regexp.MustCompile(`^\[(\d+):(\d+)\] (.*)$`)

func addSetting(settings map[string]fileSetting, path string, e *ast.MappingValueNode, known []string) error {
	name := e.Key.GetToken().Value
	line := e.Key.GetToken().Position.Line
	i := slices.IndexFunc(known, func(k string) bool { return strings.EqualFold(k, name) })
	if i < 0 {
		return Usagef("%s, line %d: unknown setting %q%s", path, line, name, suggest(name, known))
	}
	name = known[i]
	if before, dup := settings[name]; dup {
		return Usagef("%s, line %d: %s is already set on line %d", path, line, name, before.line)
	}
	value, err := scalarText(e.Value)
	if err != nil {
		return Usagef("%s, line %d: %s: %v", path, line, name, err)
	}
	if strings.ContainsRune(value, utf8.RuneError) {
		return Usagef("%s, line %d: %s: the value is not valid UTF-8: save the file as UTF-8", path, line, name)
	}
	if _, list := e.Value.(*ast.SequenceNode); value == "" && !list && !mayBeEmpty(name) {
		return Usagef("%s, line %d: %s: the value is empty: remove the line to use the default", path, line, name)
	}
	settings[name] = fileSetting{value: value, path: path, line: line}
	return nil
}

// scalarText converts a YAML value to its command-line form. Lists are joined with commas.
func scalarText(n ast.Node) (string, error) {
	switch n := n.(type) {
	case *ast.NullNode:
		return "", errors.New("the value is missing: add one, or remove the line to use the default")
	case *ast.StringNode:
		return n.Value, nil
	case *ast.LiteralNode:
		return n.Value.Value, nil
	case *ast.IntegerNode, *ast.FloatNode, *ast.BoolNode:
		// Keep the literal text: 0123 may be a password.
		return n.GetToken().Value, nil
	case *ast.SequenceNode:
		var parts []string
		for _, v := range n.Values {
			if _, nested := v.(*ast.SequenceNode); nested {
				return "", errors.New("the list may contain only plain values")
			}
			part, err := scalarText(v)
			if err != nil {
				return "", err
			}
			parts = append(parts, part)
		}
		return strings.Join(parts, ","), nil
	}
	return "", errors.New("expected a plain value, as on the command line")
}

// suggest returns an error suffix that proposes the known setting closest to name.
func suggest(name string, known []string) string {
	best := Nearest(strings.ReplaceAll(strings.ToLower(name), "_", "-"), known)
	if best == "" {
		return "; raftkv --help lists the settings"
	}
	return fmt.Sprintf("; did you mean %q?", best)
}

// Nearest returns the known name with the smallest edit distance to name, or "" if none is close.
func Nearest(name string, known []string) string {
	best, bestDistance := "", len(name)/3+2
	for _, k := range known {
		if d := distance(name, k); d < bestDistance {
			best, bestDistance = k, d
		}
	}
	return best
}

// distance returns the Levenshtein distance between a and b.
func distance(a, b string) int {
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		diagonal := row[0]
		row[0] = i + 1
		for j := range len(b) {
			cost := diagonal
			if a[i] != b[j] {
				cost++
			}
			diagonal = row[j+1]
			row[j+1] = min(cost, row[j]+1, row[j+1]+1)
		}
	}
	return row[len(b)]
}
