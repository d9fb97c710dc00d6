package config

import (
	"fmt"
	"io"
	"strings"

	"github.com/alecthomas/kong"
)

// Setting describes a node flag for the manual.
type Setting struct {
	Group string // the flag's section title in --help
	Usage string // the flag with its default or placeholder, such as --timeout=0
	Help  string
}

// Settings returns all node flags except --help and --version, in the order of --help.
func Settings() ([]Setting, error) {
	flags, err := nodeFlags()
	if err != nil {
		return nil, err
	}
	var all []Setting
	for _, f := range flags {
		if f.Name == "help" || f.Name == "version" {
			continue
		}
		value := f.Default
		if value == "" {
			value = f.FormatPlaceHolder()
		}
		all = append(all, Setting{Group: f.Group.Title, Usage: fmt.Sprintf("--%s=%s", f.Name, value), Help: f.Help})
	}
	return all, nil
}

// An Argument is a flag or a positional argument, as shell completion needs to know it.
type Argument struct {
	Name, Help string
	Positional bool
	TakesValue bool
	Choices    []string // the valid values, if they are fixed
	IsPath     bool
}

// Arguments lists the arguments that a command's struct declares. flags points to the struct.
func Arguments(flags any) ([]Argument, error) {
	parser, err := kong.New(flags, parserOptions("raftkv", "", io.Discard)...)
	if err != nil {
		return nil, err
	}
	describe := func(v *kong.Value) Argument {
		a := Argument{Name: v.Name, Help: v.Help, Positional: v.Flag == nil, TakesValue: !v.IsBool()}
		if v.Enum != "" {
			a.Choices = v.EnumSlice()
		}
		switch v.Tag.PlaceHolder {
		case "FILE", "DIR", "PATH", "PLACE":
			a.IsPath = true
		case "":
			a.IsPath = v.Tag.Type == "plain"
		}
		return a
	}
	var all []Argument
	for _, v := range parser.Model.Positional {
		all = append(all, describe(v))
	}
	for _, f := range parser.Model.Flags {
		all = append(all, describe(f.Value))
		if isSecret(f) {
			all = append(all, Argument{Name: f.Name + fileSuffix, Help: "Read --" + f.Name + " from this file.", TakesValue: true, IsPath: true})
		}
	}
	return all, nil
}

// Summary returns the line about a subcommand in raftkv --help, or "" if there is none.
func Summary(command string) string {
	_, rest, _ := strings.Cut(description, "    raftkv "+command+" ")
	line, _, _ := strings.Cut(rest, "\n")
	return strings.TrimSpace(line)
}

func nodeFlags() ([]*kong.Flag, error) {
	parser, err := kong.New(&Config{}, parserOptions("raftkv", "", io.Discard)...)
	if err != nil {
		return nil, err
	}
	return parser.Model.Flags, nil
}
