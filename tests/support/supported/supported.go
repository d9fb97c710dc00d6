// Package supported asks a reference server which commands and options it has.
package supported

import (
	"fmt"
	"strings"

	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/tests/support/realredis"
)

// Commands lists the commands and options that a server supports.
type Commands struct {
	commands map[string]bool            // "get", "object|encoding"
	tokens   map[string]map[string]bool // by command
}

// Has reports whether the server supports an option of a command, or the command itself if token is
// empty. It suits gen.New.
func (k *Commands) Has(command, token string) bool {
	return k.commands[command] && (token == "" || k.tokens[command][strings.ToUpper(token)])
}

// Query fetches the commands and options that the server supports.
func Query(c *realredis.Conn) (*Commands, error) {
	raw, err := c.Do([][]byte{[]byte("COMMAND"), []byte("DOCS")})
	if err != nil {
		return nil, err
	}
	docs, err := resp.Parse(raw)
	if err != nil {
		return nil, err
	}
	if docs.Err() != nil || len(docs.Elems) == 0 {
		return nil, fmt.Errorf("COMMAND DOCS: %.200q", raw)
	}
	k := &Commands{map[string]bool{}, map[string]map[string]bool{}}
	k.add(docs)
	for _, op := range []string{"AND", "OR", "XOR", "NOT"} { // 7.0 does not list them
		k.tokens["bitop"][op] = true
	}
	return k, nil
}

func (k *Commands) add(docs resp.Value) {
	for i := 0; i+1 < len(docs.Elems); i += 2 {
		name := docs.Elems[i].Text()
		k.commands[name], k.tokens[name] = true, map[string]bool{}
		if args, ok := docs.Elems[i+1].Lookup("arguments"); ok {
			collect(args, k.tokens[name])
		}
		if subs, ok := docs.Elems[i+1].Lookup("subcommands"); ok {
			k.add(subs)
		}
	}
}

func collect(args resp.Value, tokens map[string]bool) {
	for _, a := range args.Elems {
		if token, ok := a.Lookup("token"); ok {
			tokens[strings.ToUpper(token.Text())] = true
		}
		if inner, ok := a.Lookup("arguments"); ok {
			collect(inner, tokens)
		}
	}
}
