package system

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
)

// These limits bound memory use and snapshot size. A quoted user name takes up to four bytes for each of its own.
const (
	maxConfigItems  = 2 * maxUsers
	maxConfigItem   = 4*maxUserName + 64
	maxConfigDigest = 64
)

// Configs records what the members' configurations said when they last started, so that a restored disk is not
// taken for an edit. This package treats the names of items and their digests as opaque text. A Configs is immutable,
// and stored as JSON, so field names are part of the format. A nil *Configs is empty.
type Configs struct {
	Nodes []NodeConfig `json:",omitempty"` // ordered by ID
	Edits ConfigItems  `json:",omitempty"` // the latest edit of each item
}

// NodeConfig is the record of a member's configuration.
type NodeConfig struct {
	ID    string
	Items ConfigItems `json:",omitempty"`
}

// ConfigItem is the value that a configuration gives to a setting or a user.
type ConfigItem struct {
	Name, Digest string
	Node         string `json:",omitempty"` // in Configs.Edits, the member that made the edit
}

// ConfigItems is ordered by name.
type ConfigItems []ConfigItem

// Get returns the named item, or the zero value.
func (list ConfigItems) Get(name string) ConfigItem {
	if i, ok := slices.BinarySearchFunc(list, name, func(it ConfigItem, name string) int { return strings.Compare(it.Name, name) }); ok {
		return list[i]
	}
	return ConfigItem{}
}

// with returns a copy of list after changes. A change without a digest removes its item.
func (list ConfigItems) with(changes ConfigItems) (next ConfigItems) {
	for _, c := range changes {
		for ; len(list) > 0 && list[0].Name <= c.Name; list = list[1:] {
			if list[0].Name != c.Name {
				next = append(next, list[0])
			}
		}
		if c.Digest != "" {
			next = append(next, c)
		}
	}
	return append(next, list...)
}

// Of returns the items of a member, and whether it has ever recorded any. The caller must not change the slice.
func (c *Configs) Of(node string) (_ ConfigItems, ok bool) {
	if i, ok := c.find(node); ok {
		return c.Nodes[i].Items, true
	}
	return nil, false
}

// find returns the index at which a member's record is or would be inserted.
func (c *Configs) find(node string) (int, bool) {
	if c == nil {
		return 0, false
	}
	return slices.BinarySearchFunc(c.Nodes, node, func(n NodeConfig, id string) int { return strings.Compare(n.ID, id) })
}

// LastEdit returns the latest edit of an item, or the zero value.
func (c *Configs) LastEdit(item string) ConfigItem {
	if c == nil {
		return ConfigItem{}
	}
	return c.Edits.Get(item)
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

// ConfigRecord returns a command that updates a member's record. The changes must be ordered by item. The
// command changes no setting and no user.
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
	var changes, edits ConfigItems
	for ; len(words) > 0; words = words[3:] {
		name, digest := words[0], words[1]
		ordered := len(changes) == 0 || changes[len(changes)-1].Name < name
		if !ordered || !isASCII(name, maxConfigItem) || !isASCII(digest, maxConfigDigest) || !isBool(words[2]) {
			return s, errors.New("malformed record of a configuration")
		}
		if changes = append(changes, ConfigItem{Name: name, Digest: digest}); words[2] == "true" && digest != "" {
			edits = append(edits, ConfigItem{name, digest, node})
		}
	}
	next := new(Configs)
	if s.configs != nil {
		next.Nodes, next.Edits = slices.Clone(s.configs.Nodes), s.configs.Edits
	}
	i, ok := next.find(node)
	if !ok {
		next.Nodes = slices.Insert(next.Nodes, i, NodeConfig{ID: node})
	}
	if next.Nodes[i].Items = next.Nodes[i].Items.with(changes); len(next.Nodes[i].Items) > maxConfigItems {
		return s, fmt.Errorf("a configuration can have %d items at most", maxConfigItems)
	}
	if next.Edits = next.Edits.with(edits); len(next.Edits) > maxConfigItems { // a forgotten edit counts as a command
		next.Edits = edits
	}
	return s.WithConfigs(next), nil
}

// hasConfigs reports whether the cluster version has ConfigRecord.
func (s *State) hasConfigs() bool { return s.Version() >= feature.ConfigEdits }

// dropConfig forgets the record of a former member.
func (s *State) dropConfig(node string) *State {
	i, ok := s.configs.find(node)
	if !ok {
		return s
	}
	return s.WithConfigs(&Configs{Nodes: slices.Delete(slices.Clone(s.configs.Nodes), i, i+1), Edits: s.configs.Edits})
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
