package config

import (
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/alecthomas/kong"
	"github.com/goccy/go-yaml"
	"github.com/goccy/go-yaml/ast"
	"github.com/goccy/go-yaml/parser"

	"github.com/raftkv/raftkv/cmd/internal/redisconf"
	"github.com/raftkv/raftkv/server/textfile"
)

// resolver is a kong.Resolver that supplies the flags that kong has not parsed, from the source
// with the highest rank.
type resolver struct {
	nodeFlags   []*kong.Flag      // the node's flags when parsing a subcommand, otherwise nil
	env         map[string]string // non-empty variables only
	hasKeyVar   bool              // the environment defines the key file's variable, which may be empty
	loaded      bool
	parsed      []string // the flags that kong found on the command line
	file        map[string]fileSetting
	path        string
	origin      map[string]string // origin of each flag's value, for error messages; empty for the command line
	inert       map[string]string // raw values of inert settings
	secretFiles map[string]string // the file from which each secret was read, if any

	commandLine redisconf.CommandLine // the arguments, if they need redis-server's syntax
	preset      []redisconf.Directive // see Invocation
	skipDirs    bool                  // the node runs under the name of Redis's or Valkey's server; see redisconf.Reader
	skippedDirs []string
	stdin       io.Reader
	redis       *redisconf.Config // the directives of commandLine and of a redis.conf; set by load
	announcedBy string            // the directive that has set resp-advertise, if any
	asServer    bool              // the word redis-server or a redis.conf was given
	asValkey    bool              // the binary's name or the first word is valkey-server
	mayBeServer bool              // the binary's name or the flags are Redis's, which counts only without a node ID
}

// rank orders the sources of settings by precedence.
type rank int

const (
	fromDefault rank = iota
	fromYAML
	fromRedisConf
	fromEnvironment
	fromFlag
)

const commandLine = "command line"

// sourcedValue is the text of a setting, with its source.
type sourcedValue struct {
	value  string
	origin string // empty for the command line
	rank   rank
}

// lookup returns a setting's value from the source with the highest rank, other than the flags that
// kong has parsed.
func (s *resolver) lookup(name string) (v sourcedValue, ok bool) {
	d, isDirective := s.redis.Settings[name]
	if isDirective {
		v = sourcedValue{value: d.Value(), rank: fromRedisConf}
		if d.File != "" {
			v.origin = d.Source()
		}
	}
	// Kubernetes sets RAFTKV_PORT for a service named raftkv.
	if value, inEnv := s.env[envName(name)]; d.FromFlag {
		v.rank = fromFlag
	} else if inEnv && !isForeignVariable(envName(name), value) {
		v = sourcedValue{value, envName(name) + " in the environment", fromEnvironment}
	} else if line, inFile := s.file[name]; inFile && !isDirective {
		v = sourcedValue{line.value, line.position(), fromYAML}
	}
	return v, v.rank > fromDefault
}

// rank returns the rank of the source that determines a setting.
func (s *resolver) rank(name string) rank {
	if slices.Contains(s.parsed, name) {
		return fromFlag
	}
	v, _ := s.lookup(name)
	return v.rank
}

// describe names the source that determines a setting.
func (s *resolver) describe(name string) string {
	v, ok := s.lookup(name)
	switch {
	case slices.Contains(s.parsed, name), ok && v.origin == "":
		return commandLine
	case ok:
		return v.origin
	}
	return "default"
}

// fileSetting is a value from a config file, with its position.
type fileSetting struct {
	value  string
	path   string
	line   int
	isList bool
}

func (s fileSetting) position() string { return fmt.Sprintf("%s, line %d", s.path, s.line) }

func newResolver(environ []string) *resolver {
	s := &resolver{env: make(map[string]string), origin: make(map[string]string), inert: make(map[string]string), secretFiles: make(map[string]string)}
	for _, e := range environ {
		name, value, _ := strings.Cut(e, "=")
		s.hasKeyVar = s.hasKeyVar || name == envName(keyFileSetting)
		// Treat empty variables as unset, because container tools often define them.
		if value != "" {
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

// Resolve implements kong.Resolver. It returns nil if no source sets the flag.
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
	v, ok := s.lookup(flag.Name)
	if path, given := s.lookup(flag.Name + fileSuffix); given && s.nodeFlags != nil && isSecret(flag) && path.rank > v.rank {
		secret, err := readSecret(path.value) // a node does this in readSecrets
		if err != nil {
			return nil, Usagef("--%s%s: %q: %v", flag.Name, fileSuffix, path.value, err)
		}
		return secret, nil
	}
	if !ok {
		return nil, nil
	}
	s.origin[flag.Name] = v.origin
	return v.value, nil
}

// filesWith returns the config files that give a setting a value, even an overridden one.
func (s *resolver) filesWith(name string) (paths []string) {
	if line := s.file[name]; line.value != "" {
		paths = append(paths, line.path)
	}
	if d := s.redis.Settings[name]; d.Value() != "" && d.File != "" {
		paths = append(paths, d.File)
	}
	return paths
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
	if usage, ok := errors.AsType[usageError](err); ok {
		return usage // drop kong's prefix, which names an unrelated flag
	}
	text := strings.ReplaceAll(err.Error(), "\n", " ")
	return s.withOrigin(Usagef("%s (see raftkv help configuration)", explainNodeFlag(explainValue(text))))
}

// explainValue rewrites kong's error for a missing or malformed value. It returns any other text unchanged.
func explainValue(text string) string {
	if name, _, missing := strings.Cut(text, `: expected`); missing && strings.HasSuffix(text, `but got "EOL" (<EOL>)`) {
		text = name + ": the value is missing"
	}
	if m := flagAsValuePattern.FindStringSubmatch(text); m != nil {
		text = m[1] + ": the value is missing: " + m[2] + " is a flag"
	}
	if m := wrongTypePattern.FindStringSubmatch(text); m != nil {
		text = m[1] + ": " + m[3] + " is not a " + valueKinds[m[2]]
	}
	return text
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
	where, known := s.origin[name]
	if !known && s.redis != nil && s.redis.Settings[name].File != "" { // a directive that is not a flag
		where = s.redis.Settings[name].Source()
	}
	if ok && where != "" {
		return Usagef("%s: %s", where, text)
	}
	return err
}

// load reads the file named by --config or RAFTKV_CONFIG, if any, and the directives.
func (s *resolver) load(ctx *kong.Context) error {
	s.path = s.env[envName("config")]
	for _, p := range ctx.Path {
		if p.Flag == nil || p.Resolved {
			continue
		}
		if s.parsed = append(s.parsed, p.Flag.Name); p.Flag.Name == "config" {
			s.path, _ = ctx.FlagValue(p.Flag).(string)
		}
	}
	for _, d := range s.commandLine.Flags {
		if d.Name == "config" {
			s.path = d.Value()
		}
	}
	flags := ctx.Model.Flags
	if s.nodeFlags != nil {
		flags = s.nodeFlags
	}
	if s.path == "" {
		return s.loadDirectives(nil, flags)
	}
	data, err := textfile.Read(s.path)
	if err != nil {
		return Usagef("--config %s: %v: specify a readable YAML file", s.path, err)
	}
	if !IsYAMLName(s.path) && redisconf.IsConf(data) {
		return s.loadDirectives(data, flags)
	}
	names := slices.DeleteFunc(settingNames(flags), func(name string) bool { return name == "config" })
	names = slices.Concat(names, secretFileNames(flags), inertNames(), []string{includeKey})
	if s.file, err = parseYAML(s.path, data, names); err != nil {
		return err
	}
	if err := s.readIncluded(names); err != nil {
		return err
	}
	return s.loadDirectives(nil, flags)
}

// IsYAMLName reports whether path has the extension of a YAML file, in any case.
func IsYAMLName(path string) bool {
	path = strings.ToLower(path)
	return strings.HasSuffix(path, ".yml") || strings.HasSuffix(path, ".yaml")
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
	for len(file.Docs) > 1 && isEmptyDocument(file.Docs[len(file.Docs)-1]) { // templates often end with ---
		file.Docs = file.Docs[:len(file.Docs)-1]
	}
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

func isEmptyDocument(doc *ast.DocumentNode) bool {
	_, isComment := doc.Body.(*ast.CommentGroupNode)
	return doc.Body == nil || isComment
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
	if i < 0 && slices.Contains(redisconf.Names(), strings.ToLower(name)) {
		return Usagef("%s, line %d: %s is a directive of redis-server: put it in a redis.conf, or pass it as a flag", path, line, name)
	}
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
	_, list := e.Value.(*ast.SequenceNode)
	if value == "" && !list && !mayBeEmpty(name) {
		return Usagef("%s, line %d: %s: the value is empty: remove the line to use the default", path, line, name)
	}
	settings[name] = fileSetting{value: value, path: path, line: line, isList: list}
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
	return "", errors.New("expected a plain value, as on the command line: put it in quotes if it starts with a symbol")
}

// suggest returns an error suffix that proposes the known setting closest to name.
func suggest(name string, known []string) string {
	best := Nearest(strings.ReplaceAll(strings.ToLower(name), "_", "-"), known)
	if best == "" {
		return "; raftkv help configuration lists the settings"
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

// distance returns the Levenshtein distance between a and b, except that it is 1 if they differ only by
// two swapped neighbors.
func distance(a, b string) int {
	for i := 1; i < len(a) && len(a) == len(b); i++ {
		if a[i-1] != a[i] && a[:i-1]+a[i:i+1]+a[i-1:i]+a[i+1:] == b {
			return 1
		}
	}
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
