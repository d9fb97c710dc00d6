package importer

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/sys/sleep"
	"github.com/raftkv/raftkv/cmd/internal/client"
	"github.com/raftkv/raftkv/cmd/internal/progress"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/server/observe/diagnosis"
)

// target is a group's capacity, and what a file needs of it. Sizes are in bytes.
type target struct {
	Group           // Name is empty unless the cluster is sharded
	databases []int // those that may have keys
	slots     []slotRange

	used, limit int64 // limit is 0 if there is none, or if it is unknown
	limitName   string
	maxMemory   int64
	evicts      bool
	node        client.Address // the source of evicted
	evicted     int64

	empty, hasKeys bool // both are false without INFO

	adds, frees int64 // of memory
	stored      int64 // the size of its keys in the file
	tier        tierLimits
}

// targets holds all groups, starting with the home group.
type targets []*target

func findTargets(ctx context.Context, c *Cluster, out *reporter) (all targets, err error) {
	groups, err := c.Groups(ctx)
	if err != nil {
		return nil, err
	}
	if groups == nil {
		groups = []Group{{Cluster: c, Slots: resp.Slots}}
	}
	for _, g := range groups {
		t := &target{Group: g}
		for field := range strings.FieldsSeq(g.ranges) {
			r, err := parseSlots(field)
			if err != nil {
				return nil, err
			}
			t.slots = append(t.slots, r)
		}
		err := t.with(ctx, t.readLimits)
		if err == nil && t.tiering.Load() {
			err = t.with(ctx, t.readTierLimits)
		}
		if isUnavailable(err) {
			out.printf("Warning: cannot check that the data fits: %v.", err)
		} else if err != nil {
			return nil, err
		}
		all = append(all, t)
	}
	return all, nil
}

// isUnavailable reports whether a command is denied to this user, or disabled.
func isUnavailable(err error) bool { return client.Code(err) == "NOPERM" || client.Code(err) == "ERR" }

// askTimeout is how long a check retries, to outlast an election.
const askTimeout = 30 * time.Second

// with runs fn, which must be repeatable, on a connection to the group's leader.
func (t *target) with(ctx context.Context, fn func(*client.Conn) error) error {
	for began := time.Now(); ; sleep.For(ctx, retryInterval) {
		conn, err := t.DialLeader(ctx)
		if err == nil {
			err = fn(conn)
			conn.Close()
		}
		if err == nil {
			return nil
		}
		if !isTransient(err) || ctx.Err() != nil || time.Since(began) > askTimeout {
			return fmt.Errorf("%s: %w", t, err)
		}
	}
}

func (t *target) String() string {
	if t.Name == "" {
		return "the cluster"
	}
	return "group " + t.Name
}

func (t *target) readLimits(conn *client.Conn) error {
	info, err := conn.Info("default")
	t.databases = usedDatabases(info, err, fsm.BaseDatabases)
	t.hasKeys = t.hasKeys || err == nil && len(t.databases) > 0
	t.empty = err == nil && !t.hasKeys
	if isUnavailable(err) {
		info, err = infoFromDiagnosis(conn)
	}
	if err != nil {
		return err
	}
	number := func(name string) int64 {
		n, _ := strconv.ParseInt(info[name], 10, 64) // a missing limit is none
		return n
	}
	t.used, t.evicted, t.node = number("used_memory"), number("evicted_keys"), conn.Address
	if info["evicted_keys"] == "" {
		t.node = client.Address{}
	}
	if t.Name != "" { // used_memory includes moved keys, which give way to writes
		t.used = t.bytes
	}
	t.maxMemory, t.evicts = number("maxmemory"), info["maxmemory_policy"] != system.NoEviction
	t.limit, t.limitName = t.maxMemory, "maxmemory"
	t.lowerLimit(number("memory_capacity"), nodeMemoryLimitName)
	if t.evicts {
		t.lowerLimit(number("memory_cache_size"), nodeMemoryLimitName)
	}
	return nil
}

// nodeMemoryLimitName is what messages call a limit that comes from the nodes' memory, not from maxmemory.
const nodeMemoryLimitName = "the nodes' memory"

// lowerLimit adds a limit, which is none if it is 0.
func (t *target) lowerLimit(limit int64, name string) {
	if api.LowerLimit(t.limit, limit) != t.limit {
		t.limit, t.limitName = limit, name
	}
}

// infoFromDiagnosis returns the memory fields of INFO for a user who may not run it.
func infoFromDiagnosis(conn *client.Conn) (map[string]string, error) {
	var report diagnosis.Report
	var capacity, cache int64
	info, err := make(map[string]string), diagnose(conn, &report)
	for _, member := range report.Members {
		if member.Node == nil {
			continue
		}
		m := &member.Node.Memory
		if m.Limit != 0 {
			capacity, cache = api.LowerLimit(capacity, max(m.Data+m.Room, 1)), api.LowerLimit(cache, m.CacheSize)
		}
		if member.ID == report.Reporter {
			info["used_memory"], info["maxmemory"], info["maxmemory_policy"] = fmt.Sprint(m.Data), fmt.Sprint(m.Max), m.Policy
		}
	}
	info["memory_capacity"], info["memory_cache_size"] = fmt.Sprint(capacity), fmt.Sprint(cache)
	return info, err
}

func (all targets) sharded() bool { return len(all) > 0 && all[0].Name != "" }

// ownerOf returns the group of a key. A slot in transit counts for the home group.
func (all targets) ownerOf(key []byte) *target {
	for _, t := range all[1:] {
		slot := resp.Slot(key)
		if slices.ContainsFunc(t.slots, func(r slotRange) bool { return r.first <= slot && slot <= r.last }) {
			return t
		}
	}
	return all[0]
}

func (all targets) checkMemory() error {
	for _, t := range all {
		if stays := max(t.used-t.frees, 0); t.limit > 0 && t.adds > 0 && stays+t.adds > t.limit {
			return fmt.Errorf("the data does not fit: %s would hold %s from the file and %s of its own keys, but %s allows %s; "+
				"raise that limit by %s bytes, or use --force to accept eviction or a partial load%s",
				t, progress.Size(t.adds), progress.Size(stays), t.limitName, progress.Size(t.limit), progress.Count(stays+t.adds-t.limit), t.tieringHint())
		}
		if err := t.checkResident(); err != nil {
			return err
		}
	}
	return nil
}

func diagnose(conn *client.Conn, report *diagnosis.Report) error {
	v, err := conn.Do("RAFT.DOCTOR", "JSON")
	return cmp.Or(err, json.Unmarshal([]byte(v.Text()), report))
}

// checkDisks requires space for the file's keys in the log and in a snapshot, on each member that reports its
// disk. The reserve already covers a snapshot of the keys that are replaced.
func (t *target) checkDisks(ctx context.Context, replacesAll bool) error {
	needed := 2 * t.stored
	if replacesAll {
		needed -= min(t.stored, t.used)
	}
	var report diagnosis.Report
	err := t.with(ctx, func(conn *client.Conn) error { return diagnose(conn, &report) })
	if isUnavailable(err) {
		return nil
	}
	for _, m := range report.Members {
		if n := m.Node; n != nil && n.Disk.Total > 0 && n.Disk.Free-n.Disk.Reserve < needed {
			return fmt.Errorf("the data does not fit: it needs %s, but %s of %s has %s of disk space beyond its reserve; add space, or use --force",
				progress.Size(needed), m.ID, t, progress.Size(max(n.Disk.Free-n.Disk.Reserve, 0)))
		}
	}
	return err
}

// checkStep sends a step of an import that does not exist. It has no effect, but is refused like a real step
// for a lack of permissions or disk space.
func (t *target) checkStep(ctx context.Context, sub string, args ...string) error {
	return t.with(ctx, func(conn *client.Conn) error {
		_, err := conn.Do(append([]string{"RAFT.IMPORT", sub, "check " + rand.Text(), "", "1", ""}, args...)...)
		if code := client.Code(err); code == "NOPERM" || code == "MISCONF" {
			return err
		}
		return nil
	})
}

// checkImports returns an error if another import is known to block writes.
func (t *target) checkImports(ctx context.Context) error {
	return t.with(ctx, func(conn *client.Conn) error {
		list, _ := conn.Do("RAFT.IMPORT", "LIST") // a file import needs no permission to list
		if slices.ContainsFunc(list.Elems, func(e resp.Value) bool { return stringField(e, "mode") != system.ImportModes[system.SharedImport] }) {
			return resp.ErrImporting
		}
		return nil
	})
}

// evictions returns the number of keys that were evicted since findTargets, as far as the same nodes still answer.
func (all targets) evictions(ctx context.Context) (n int64) {
	for _, t := range all {
		if t.node == (client.Address{}) {
			continue
		}
		if conn, err := client.Dial(ctx, t.node); err == nil {
			conn.SetTimeout(statusTimeout)
			if now := new(target); now.readLimits(conn) == nil {
				n += max(now.evicted-t.evicted, 0)
			}
			conn.Close()
		}
	}
	return n
}

// usageBatch is the number of keys whose sizes are requested at once.
const usageBatch = 10_000

var memoryUsage = []string{"MEMORY", "USAGE"}

// askKeys returns a command's integer reply for each key, which is 0 if the key does not exist.
func askKeys(conn *client.Conn, command []string, db int, keys []string) (replies []int64, err error) {
	if db != 0 {
		if _, err := conn.Do("SELECT", strconv.Itoa(db)); err != nil {
			return nil, err
		}
	}
	for batch := range slices.Chunk(keys, 500) { // the replies must fit into the socket's buffers
		for _, key := range batch {
			conn.Send(append(client.Args(command...), []byte(key))...)
		}
		if err := conn.Flush(); err != nil {
			return nil, err
		}
		for range batch {
			v, err := conn.Receive()
			if err != nil && client.Code(err) != "MOVED" { // then the key has left this group
				return nil, err
			}
			replies = append(replies, v.Int)
		}
	}
	return replies, nil
}

var globEscaper = strings.NewReplacer(`\`, `\\`, `*`, `\*`, `?`, `\?`, `[`, `\[`)

// prefixUsage returns the memory that the keys with a prefix use.
func prefixUsage(conn *client.Conn, db int, prefix string) (total int64, err error) {
	if _, err := askKeys(conn, nil, db, nil); err != nil { // selects the database
		return 0, err
	}
	for cursor := ""; cursor != "0"; {
		page, err := conn.Do("SCAN", cmp.Or(cursor, "0"), "MATCH", globEscaper.Replace(prefix)+"*", "COUNT", "1000")
		if err != nil || len(page.Elems) != 2 {
			return 0, cmp.Or[error](err, resp.Error("ERR invalid reply to SCAN"))
		}
		var keys []string
		for _, key := range page.Elems[1].Elems {
			keys = append(keys, key.Text())
		}
		sizes, err := askKeys(conn, memoryUsage, db, keys)
		if err != nil {
			return 0, err
		}
		for _, n := range sizes {
			total += n
		}
		cursor = page.Elems[0].Text()
	}
	return total, nil
}

// usedDatabases returns the databases that a reply to INFO lists. If INFO failed, it returns the first n.
func usedDatabases(info map[string]string, failure error, n int) (used []int) {
	for db := 0; failure != nil && db < n; db++ {
		used = append(used, db)
	}
	for name := range info {
		if db, err := strconv.Atoi(strings.TrimPrefix(name, "db")); err == nil {
			used = append(used, db)
		}
	}
	slices.Sort(used)
	return used
}
