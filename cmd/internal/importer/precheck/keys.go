package precheck

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/raftkv/raftkv/cmd/internal/client"
	"github.com/raftkv/raftkv/cmd/internal/importer/translate"
	"github.com/raftkv/raftkv/cmd/internal/progress"
	"github.com/raftkv/raftkv/fsm/rdb"
	"github.com/raftkv/raftkv/fsm/types"
	"github.com/raftkv/raftkv/resp"
)

const (
	scanPages = 20 // SCAN calls per database
	pageSize  = 100
	// maxCopied is the size of the largest value included in the trial copy. It is limited because
	// DUMP blocks the server.
	maxCopied = 1 << 20
)

// largeValueSize is the memory usage at which a value is reported as large. It is a variable for
// testing.
var largeValueSize int64 = resp.MaxBulk / 2

var supportedTypes = append(types.Table().Storage().Names(), "none")

func (s *checker) checkKeys(n *node) {
	var above []string
	filled := map[int]bool{}
	for name, line := range n.info {
		db, err := strconv.Atoi(strings.TrimPrefix(name, "db"))
		if err != nil {
			continue
		}
		if s.keys += infoValue(line, "keys"); db >= s.databases {
			above = append(above, strconv.Itoa(db))
		} else {
			filled[db] = true
		}
		if infoValue(line, "subexpiry")+infoValue(line, "keys_with_volatile_items") > 0 {
			s.add(note, "Some hash fields have TTLs. They are imported, but migrating back requires Redis 7.4 or Valkey 9.")
		}
	}
	if len(above) > 0 {
		s.add(blocker, "The destination has databases 0 to %d, but there are keys in %s. Start its nodes with a higher --databases.", s.databases-1, list(above))
	}
	listed := len(filled) > 0 // if none are listed, INFO may lack the keyspace section
	for db := range s.databases {
		if listed && !filled[db] {
			continue
		}
		if db > 0 {
			if _, ok := n.try("SELECT", strconv.Itoa(db)); !ok {
				if listed {
					s.add(unchecked, "Keys in databases other than 0: SELECT is refused.")
				}
				return
			}
		}
		s.sample(n, db)
	}
}

// sample inspects the first keys returned by SCAN, whose order is effectively random.
func (s *checker) sample(n *node, db int) {
	cursor := "0"
	for range scanPages {
		page, ok := n.try("SCAN", cursor, "COUNT", strconv.Itoa(pageSize))
		if !ok || len(page.Elems) != 2 {
			s.add(unchecked, "Types and sizes of keys: SCAN is refused.")
			return
		}
		s.measure(n, db, page.Elems[1].Elems)
		if cursor = page.Elems[0].Text(); cursor == "0" {
			return
		}
	}
	s.add(unchecked, "Keys outside the sample. raftkv import --dry-run on an RDB file checks every key.")
}

func (s *checker) measure(n *node, db int, keys []resp.Value) {
	for _, key := range keys {
		n.Send([]byte("TYPE"), key.Str)
		n.Send([]byte("MEMORY"), []byte("USAGE"), key.Str)
	}
	n.err = n.Flush()
	receive := func(refusal string) (v resp.Value, ok bool) {
		if n.err != nil {
			return v, false
		}
		v, err := n.Receive()
		if client.Code(err) != "" {
			s.add(unchecked, "%s", refusal)
		} else {
			n.err = err
		}
		return v, err == nil
	}
	var small []resp.Value
	for _, key := range keys {
		name := fmt.Sprintf("%.80q in database %d", key.Str, db)
		kind, typed := receive("The types of some keys: TYPE is refused.")
		size, _ := receive("The sizes of some keys: MEMORY USAGE is refused.")
		s.tagged = s.tagged || translate.HasTag(key.Str)
		if typed {
			s.sampled++
		}
		if typed && !slices.Contains(supportedTypes, kind.Text()) {
			s.unknownTypes[escape(kind.Text())] = name
		} else if size.Int <= maxCopied {
			small = append(small, key)
		}
		if size.Int >= largeValueSize {
			s.large = append(s.large, name+" ("+progress.Size(size.Int)+")")
		}
	}
	s.tryCopy(n, "DUMP or PTTL", func() error { return s.probe.CopyKeys(n.Conn, db, small) })
}

// tryCopy runs a test copy. commands names the commands it sends, for reporting a refusal.
func (s *checker) tryCopy(n *node, commands string, run func() error) {
	if s.probe == nil || n.err != nil {
		return
	}
	if err := run(); client.Code(err) != "" {
		s.add(unchecked, "Whether the server's data can be loaded into RaftKV: %s is refused.", commands)
	} else {
		n.err = err
	}
}

// reportCopies adds findings for the results of the test copies.
func (s *checker) reportCopies() error {
	lost, err := s.probe.Losses()
	if lost != "" {
		s.add(blocker, "A trial copy of the sample is incomplete, so a cut-over would need --allow-loss: %s", client.Printable(lost))
	}
	if version := s.probe.RDBVersion(); !rdb.IsKnownVersion(version) {
		s.add(action, "The server writes RDB version %d, which is newer than this release. A value of an unknown type would stop "+
			"the import: run raftkv import --dry-run on an RDB file first.", version)
	}
	return err
}

func (s *checker) reportSample() {
	for _, kind := range slices.Sorted(maps.Keys(s.unknownTypes)) {
		s.add(blocker, "Keys of type %s cannot be imported, such as %s. Delete them, or keep them in Redis and cut over with --allow-loss.",
			kind, s.unknownTypes[kind])
	}
	if len(s.large) > 0 {
		s.add(action, "Values near or above the limit of %s for a string or a command: %s. "+
			"raftkv import --dry-run on an RDB file shows whether they fit.", progress.Size(resp.MaxBulk), list(s.large))
	}
}
