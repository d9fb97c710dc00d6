package verify

import (
	"fmt"
	"strconv"
	"time"

	"github.com/raftkv/raftkv/cmd/internal/client"
	"github.com/raftkv/raftkv/fsm/importstep"
	"github.com/raftkv/raftkv/fsm/rdb"
	"github.com/raftkv/raftkv/fsm/rdb/rdbfile"
)

// batch holds the source's values of some keys of one database.
type batch struct {
	db          int
	names       []string
	index       map[string]int // into names
	first, last int64          // the replication offsets before and after the values were read
	took        time.Duration  // to read them

	// These are parallel to names.
	values    []value   // unless db is codeDB
	listings  []listing // if db is codeDB
	contested []bool    // a command after first names the key
}

func newBatch(db int, names []string) *batch {
	b := &batch{db: db, index: make(map[string]int, len(names))}
	for _, name := range names {
		if _, repeated := b.index[name]; !repeated { // SCAN may repeat a key
			b.index[name], b.names = len(b.names), append(b.names, name)
		}
	}
	b.contested = make([]bool, len(b.names))
	return b
}

// read fills the batch from the source, whose stream the caller has read up to at.
func (b *batch) read(source *server, at Position) (err error) {
	var bounds [2]Position
	if b.db == codeDB {
		b.listings, err = source.readCode(b.names, &bounds)
	} else {
		b.values, err = source.readKeys(b.db, b.names, &bounds)
	}
	if err != nil {
		return err
	}
	for _, p := range bounds {
		if p.ID != "" && p.ID != at.ID || p.Offset < at.Offset { // before Redis 4, INFO has no replication ID
			return fmt.Errorf("the source is at offset %d of stream %.40q, not at %d of %.40q", p.Offset, p.ID, at.Offset, at.ID)
		}
	}
	b.first, b.last = bounds[0].Offset, bounds[1].Offset
	return nil
}

// covers records a command that ends at offset and changes k. It reports whether k is in the batch, which may be nil.
func (b *batch) covers(k key, offset int64) bool {
	if b == nil || b.db != k.db {
		return false
	}
	i, found := b.index[k.name]
	if found && offset > b.first {
		b.contested[i] = true
	}
	return found
}

func (b *batch) bytes() (n int) {
	for _, v := range b.values {
		n += len(v.payload)
	}
	return n
}

// compareKeys compares the uncontested keys of b, replaces those that differ, and compares these again.
func (c *Checker) compareKeys(b *batch, repair Repair) error {
	var names []string
	for i, name := range b.names {
		k := key{b.db, name}
		switch v := b.values[i]; {
		case b.contested[i]:
		case v.err != nil:
			c.results.unreadable(k, v.err)
		case c.followLinks(k, v):
			names = append(names, name)
			c.changes.noteSize(k, len(v.payload))
		}
	}
	found, err := c.differences(b, names)
	if err != nil {
		return err
	}
	var commands []importstep.Command
	var replaced []string
	for name, what := range found {
		k := key{b.db, name}
		if command, refusal := c.replacement(k, b.values[b.index[name]]); refusal != "" {
			c.results.differs(k, what+", and cannot be stored: "+refusal)
		} else {
			commands, replaced = append(commands, command), append(replaced, name)
		}
	}
	if len(commands) == 0 {
		return nil
	}
	if err := repair.run(commands); err != nil {
		return err
	}
	remaining, err := c.differences(b, replaced)
	for i := 0; i < len(replaced) && err == nil; i++ {
		k := key{b.db, replaced[i]}
		if what, still := remaining[k.name]; still {
			c.results.differs(k, what+", even after it was copied again")
		} else {
			c.results.repaired(k.String() + " " + found[k.name])
		}
	}
	return err
}

// differences reads some keys of b from the cluster, and describes those that differ. It records the others.
func (c *Checker) differences(b *batch, names []string) (map[string]string, error) {
	byGroup := make([][]string, len(c.groups))
	for _, name := range names {
		if i := c.config.GroupOf([]byte(name)); i >= 0 {
			byGroup[i] = append(byGroup[i], name)
		}
	}
	found := make(map[string]string)
	for i, names := range byGroup {
		if len(names) == 0 {
			continue
		}
		ours, err := c.groups[i].readKeys(b.db, names, nil)
		if err != nil {
			return nil, err
		}
		judge := comparer{horizon: c.groups[i].now() + clockSlack, scratch: c.config.Scratch}
		for j, name := range names {
			if ours[j].err != nil {
				c.results.unreadable(key{b.db, name}, ours[j].err)
			} else if what := judge.difference(b.values[b.index[name]], ours[j]); what != "" {
				found[name] = what
			} else {
				c.results.equal(key{b.db, name})
			}
		}
	}
	return found, nil
}

// replacement returns the command that gives k the source's value, or why there is none.
func (c *Checker) replacement(k key, v value) (_ importstep.Command, refusal string) {
	if v.payload == nil || isEmpty(v.payload) {
		return importstep.Command{DB: k.db, Args: client.Args("DEL", k.name)}, ""
	}
	if v.links.exist() {
		return importstep.Command{}, "DUMP omits the compaction rules of a time series; only a new import with --flush copies them"
	}
	r, err := rdbfile.Inspect(v.payload)
	if err != nil {
		r = &rdb.Record{What: rdb.Foreign, Why: "cannot parse its DUMP payload: " + err.Error()}
	}
	r.DB, r.Key = k.db, []byte(k.name)
	args := client.Args("RESTORE", k.name, strconv.FormatInt(v.deadline, 10), "", "REPLACE", "ABSTTL")
	args[3] = r.Value
	return importstep.Command{DB: k.db, Args: args}, c.config.Refusal(r)
}
