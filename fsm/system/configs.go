package system

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
)

// These limits bound memory use and snapshot size. A quoted user name takes up to four bytes for each of its own.
const (
	maxConfigItems  = 2 * maxUsers
	maxConfigItem   = 4*maxUserName + 64
	maxConfigDigest = 64
)

// Configs records what the members' configurations said when they last started, so that an edit can be told from
// a restored disk. This package treats the names of items and their digests as opaque text. A Configs is immutable,
// and stored as JSON, so field names are part of the format. A nil *Configs is empty.
type Configs struct {
	// Nodes maps a member's ID to the digest of each item in its configuration.
	Nodes map[string]map[string]string `json:",omitempty"`
	// Edits holds the latest edit of each item.
	Edits map[string]ConfigEdit `json:",omitempty"`
}

// ConfigEdit is the value that a node's configuration has given to an item.
type ConfigEdit struct{ Node, Digest string }

// Of returns the items of a member, and whether it has ever recorded any. The caller must not change the map.
func (c *Configs) Of(node string) (items map[string]string, ok bool) {
	if c != nil {
		items, ok = c.Nodes[node]
	}
	return items, ok
}

// LastEdit returns the latest edit of an item, or the zero value.
func (c *Configs) LastEdit(item string) ConfigEdit {
	if c == nil {
		return ConfigEdit{}
	}
	return c.Edits[item]
}

// WithoutNodes returns the part of c that a new cluster inherits, or nil.
func (c *Configs) WithoutNodes() *Configs {
	if c == nil || len(c.Edits) == 0 {
		return nil
	}
	return &Configs{Edits: c.Edits}
}

// Encode returns the stored form of c.
func (c *Configs) Encode() []byte {
	data, _ := json.Marshal(c) // cannot fail for these types
	return data
}

// DecodeConfigs parses the result of Encode.
func DecodeConfigs(data []byte) (*Configs, error) {
	c := new(Configs)
	if err := json.Unmarshal(data, c); err != nil {
		return nil, fmt.Errorf("configurations: %w", err)
	}
	return c, nil
}

// Configs returns the members' recorded configurations, or nil.
func (s *State) Configs() *Configs {
	if s == nil {
		return nil
	}
	return s.configs
}

// WithConfigs returns a copy of s with the given records.
func (s *State) WithConfigs(c *Configs) *State {
	next := s.clone()
	next.configs = c
	return next
}

const cmdConfigRecord = "CONFIG-RECORD"

// ConfigChange sets the digest of an item in a member's record. An empty Digest removes the item.
type ConfigChange struct {
	Item, Digest string
	Edited       bool // the value is an edit, and not merely news to the cluster
}

// ConfigRecord returns a command that updates a member's record. It changes no setting and no user.
func ConfigRecord(node string, changes ...ConfigChange) entry.Command {
	words := []string{cmdConfigRecord, node}
	for _, c := range changes {
		words = append(words, c.Item, c.Digest, fmt.Sprint(c.Edited))
	}
	return command(words...)
}

func isConfigRecord(args [][]byte) bool {
	return len(args)%3 == 2 && string(args[0]) == cmdConfigRecord
}

// recordConfig applies a ConfigRecord. words are its arguments after the node's ID.
func (s *State) recordConfig(node string, words []string) (*State, error) {
	if _, ok := s.Member(node); !ok {
		return s, fmt.Errorf("node %q is not a member", node)
	}
	next := &Configs{Nodes: make(map[string]map[string]string), Edits: make(map[string]ConfigEdit)}
	if s.configs != nil {
		maps.Copy(next.Nodes, s.configs.Nodes)
		maps.Copy(next.Edits, s.configs.Edits)
	}
	items := make(map[string]string)
	maps.Copy(items, next.Nodes[node])
	next.Nodes[node] = items
	for ; len(words) > 0; words = words[3:] {
		item, digest := words[0], words[1]
		if !isASCII(item, maxConfigItem) || !isASCII(digest, maxConfigDigest) || !isBool(words[2]) {
			return s, errors.New("malformed record of a configuration")
		}
		if digest == "" {
			delete(items, item)
			continue
		}
		items[item] = digest
		if _, known := next.Edits[item]; words[2] == "true" && (known || len(next.Edits) < maxConfigItems) {
			next.Edits[item] = ConfigEdit{node, digest}
		}
	}
	if len(items) > maxConfigItems {
		return s, fmt.Errorf("a configuration can have %d items at most", maxConfigItems)
	}
	return s.WithConfigs(next), nil
}

// hasConfigs reports whether the cluster version has ConfigRecord.
func (s *State) hasConfigs() bool { return s.Version() >= feature.ConfigEdits }

// dropConfig forgets the record of a former member.
func (s *State) dropConfig(node string) *State {
	if _, ok := s.configs.Of(node); !ok {
		return s
	}
	next := &Configs{Nodes: maps.Clone(s.configs.Nodes), Edits: s.configs.Edits}
	delete(next.Nodes, node)
	return s.WithConfigs(next)
}

// isASCII reports whether text has at most limit bytes, all of which survive JSON.
func isASCII(text string, limit int) bool {
	for i := range len(text) {
		if text[i] >= 0x80 {
			return false
		}
	}
	return len(text) <= limit
}
