package config

import (
	"fmt"
	"io"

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

func nodeFlags() ([]*kong.Flag, error) {
	parser, err := kong.New(&Config{}, parserOptions("raftkv", "", io.Discard)...)
	if err != nil {
		return nil, err
	}
	return parser.Model.Flags, nil
}
