package container

import (
	"fmt"
	"strings"

	"github.com/raftkv/raftkv/cmd/internal/redisconf"
)

// Strength says how clearly a container is of one style.
type Strength int

// The strengths, in ascending order.
const (
	None Strength = iota
	Weak
	Likely
	Certain
)

// Evidence is the result of recognizing a style.
type Evidence struct {
	Strength Strength
	// Reason completes "because ...". With None, it says why the style's variables do not count, if any are set.
	Reason string
}

// Plan says how to start the server as another image would.
type Plan struct {
	// Directives precede the command line. The File of each names the variable or the image that it comes from.
	Directives []redisconf.Directive
	Args       []string
	IsValkey   bool
	Dir        string // where that image keeps the data, unless a later directive moves it
	User       *User  // nil for the user of the official image
	// Marker is a file to create before the node writes any data, or "".
	Marker string
	Notes  []string // for the log
}

// User is the account to which a server that was started as root switches.
type User struct{ UID, GID int }

// Set appends a directive.
func (p *Plan) Set(source, name string, args ...string) {
	p.Directives = append(p.Directives, redisconf.Directive{File: source, Name: name, Args: args})
}

// SetFlags appends the flags in the value of a variable, which is split at white space.
func (p *Plan) SetFlags(variable, value string) error {
	line, err := redisconf.ParseArgs(strings.Fields(value))
	if err != nil || line.File != "" || line.Stdin { // the error could quote a password
		return fmt.Errorf("%s: expected only flags that begin with two dashes, each followed by its value", variable)
	}
	for _, d := range line.Flags {
		p.Set(variable, d.Name, d.Args...)
	}
	return nil
}
