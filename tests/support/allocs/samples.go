package allocs

import (
	_ "embed"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/raftkv/raftkv/cmd/docs/reference"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/tests/internal/script"
	"github.com/raftkv/raftkv/tests/support/repo"
)

// A Sample is an ordinary call of a command, with the writes that create its data.
type Sample struct {
	Command *spec.Command
	Args    []string
	Setup   [][]string
}

// names returns the number of arguments that are the command's name.
func (s *Sample) names() int { return 1 + strings.Count(s.Command.FullName(), "|") }

//go:embed languages.txt
var languages string

// Samples returns at least one call of each command. The calls come from the examples of raftkv help, from languages.txt,
// from the script corpus and from the declared syntax. A call is omitted if earlier ones have all its options and symbols.
func Samples(commands []spec.Command) ([]Sample, error) {
	c := collector{byName: map[string]*spec.Command{}, seen: map[[2]string]bool{}}
	c.declare(commands)
	for _, e := range reference.Examples() {
		var lines []string
		for _, step := range e.Steps() {
			lines = append(lines, reference.Sample.ReplaceAllString(step.Command, "$1"))
		}
		if err := c.addLines(lines); err != nil {
			return nil, err
		}
	}
	for _, session := range strings.Split(strings.TrimSpace(languages), "\n\n")[1:] {
		if err := c.addLines(strings.Split(session, "\n")); err != nil {
			return nil, err
		}
	}
	if err := c.addCorpus(); err != nil {
		return nil, err
	}
	for _, decl := range c.declared {
		c.addSyntax(decl)
	}
	return c.samples, nil
}

type collector struct {
	declared []*spec.Command
	byName   map[string]*spec.Command
	seen     map[[2]string]bool // a command's name, and an option or symbol
	samples  []Sample
}

func (c *collector) declare(commands []spec.Command) {
	for i := range commands {
		decl := &commands[i]
		c.declared, c.byName[decl.FullName()] = append(c.declared, decl), decl
		c.declare(decl.Subcommands)
	}
}

func (c *collector) find(args []string) *spec.Command {
	if decl := c.byName[strings.ToLower(strings.Join(args[:min(2, len(args))], "|"))]; decl != nil {
		return decl
	}
	return c.byName[strings.ToLower(args[0])]
}

func (c *collector) addLines(lines []string) error {
	var calls [][]string
	for _, line := range lines {
		step, err := script.ParseCommand(line)
		if err != nil {
			return err
		}
		calls = append(calls, step.Args)
	}
	c.addSession(calls, false)
	return nil
}

func (c *collector) addCorpus() error {
	root, err := repo.Root()
	if err != nil {
		return err
	}
	paths, _ := filepath.Glob(filepath.Join(root, "tests/scripts/*/*.txt")) // the pattern is valid
	for _, path := range paths {
		text, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		s, err := script.Parse(path, string(text))
		if err != nil {
			return err
		}
		var calls [][]string
		for _, step := range s.Steps() {
			if len(step.Args) > 0 && !strings.HasPrefix(step.Reply, "(error)") && step.Reply != "QUEUED" {
				calls = append(calls, step.Args)
			}
		}
		c.addSession(calls, true)
	}
	return nil
}

// addSession adds samples from a sequence of calls. A sample's setup is the first few writes among the calls before it.
// If related is set, the setup has only the writes whose key the call mentions.
func (c *collector) addSession(calls [][]string, related bool) {
	const maxSetup = 5
	for i, args := range calls {
		s := Sample{Command: c.find(args), Args: args}
		if s.Command == nil || !c.isNew(&s) {
			continue
		}
		for _, earlier := range calls[:i] {
			write := Sample{Command: c.find(earlier)}
			if write.Command == nil || write.Command.Kind != spec.Write || write.Command.Flags&spec.Blocking != 0 || len(s.Setup) == maxSetup {
				continue
			}
			if !related || s.Command.Reach == spec.AllGroups || len(earlier) > write.names() && slices.Contains(args, earlier[write.names()]) {
				s.Setup = append(s.Setup, earlier)
			}
		}
		c.samples = append(c.samples, s)
	}
}

// addSyntax adds each declared option to the command's first sample, or else to its required arguments.
func (c *collector) addSyntax(decl *spec.Command) {
	syntax := decl.Arguments()
	base := Sample{Command: decl, Args: appendRequired(strings.Split(decl.FullName(), "|"), syntax)}
	if i := slices.IndexFunc(c.samples, func(s Sample) bool { return s.Command == decl }); i >= 0 {
		base = c.samples[i]
	} else {
		c.samples = append(c.samples, base)
	}
	for _, a := range syntax {
		if s := base; a.Optional {
			a.Optional = false
			if s.Args = appendRequired(slices.Clone(s.Args), []spec.Argument{a}); c.isNew(&s) {
				c.samples = append(c.samples, s)
			}
		}
	}
}

func appendRequired(words []string, args []spec.Argument) []string {
	for _, a := range args {
		if a.Optional {
			continue
		}
		if a.Token != "" {
			words = append(words, a.Token)
		}
		switch a.Type {
		case spec.PureToken:
		case spec.Block:
			words = appendRequired(words, a.Arguments)
		case spec.OneOf:
			words = appendRequired(words, a.Arguments[:1])
		default:
			words = append(words, "1")
		}
	}
	return words
}

// symbol matches an option, the name of a function, or a character that may have a meaning in a grammar.
var symbol = regexp.MustCompile(`^[A-Z_]{2,}$|[a-z_]{3,}\(|\.\.|[!-,/;-@\[\\^{|~]`)

// isNew records the symbols of s, and reports whether any of them is new for its command.
func (c *collector) isNew(s *Sample) bool {
	before, name := len(c.seen), s.Command.FullName()
	c.seen[[2]string{name}] = true
	for _, arg := range s.Args[s.names():] {
		for _, text := range append(symbol.FindAllString(arg, -1), "an argument") {
			c.seen[[2]string{name, text}] = true
		}
	}
	return len(c.seen) > before
}
