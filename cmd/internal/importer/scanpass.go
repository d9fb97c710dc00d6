package importer

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/raftkv/raftkv/cmd/internal/client"
	"github.com/raftkv/raftkv/cmd/internal/progress"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/importstep"
	"github.com/raftkv/raftkv/fsm/rdb"
	"github.com/raftkv/raftkv/fsm/rdb/rdbfile"
	"github.com/raftkv/raftkv/resp"
)

// scanPass copies every key of a source once, then deletes the keys that the source no longer has.
type scanPass struct {
	*Live
	w       *fanout
	conv    converter
	masters []master
	conns   []*client.Conn // parallel to masters

	removed, bytes, failed int64
	version                int // RDB version of the source's payloads; 0 until the first is read
	// hiddenFunctions is the reply to FUNCTION DUMP from a server that should know the command, but does not.
	hiddenFunctions error
	series          [][]byte // the time series of the current batch
}

const (
	// scanCount is the COUNT of each SCAN. dumpBatch limits the pipelined DUMPs, and thus the
	// values that the source must buffer.
	scanCount = 1000
	dumpBatch = 50
)

func (p *scanPass) run(ctx context.Context) error {
	p.w.beginKeys(0)
	failedBefore := p.w.total("failed")
	for i, c := range p.conns {
		databases, err := p.databases(c)
		if err == nil && p.masters[i].ownsSlotZero() {
			if err = p.copyFunctions(c); client.Code(err) == "NOPERM" {
				p.conv.skip(0, "the functions, because this user may not run FUNCTION DUMP")
				err = nil
			}
			if err == nil {
				err = p.copyIndexes(c)
			}
		}
		for _, db := range databases {
			if err == nil {
				err = p.copyDatabase(ctx, c, db)
			}
		}
		if err == nil {
			err = p.w.flushKeys()
		}
		if err != nil {
			return err
		}
	}
	if err := p.sweep(ctx); err != nil {
		return err
	}
	return p.flush(failedBefore)
}

// flush waits until all commands are applied, and sets p.failed to the number of failures beyond
// failedBefore.
func (p *scanPass) flush(failedBefore int64) error {
	err := p.w.flush()
	p.failed = p.w.total("failed") - failedBefore
	return err
}

func (p *scanPass) losses() string {
	return describeLosses(p.conv.skipped, p.failed, p.w.failure())
}

// sourceError adds the server's address to err and marks it as retryable, unless the server refused
// the command.
func sourceError(c *client.Conn, err error) error {
	if err == nil {
		return nil
	}
	if err = fmt.Errorf("%s: %w", c.Address, err); isTransient(err) || client.Code(err) == "ASK" {
		return retryableError{err}
	}
	return err
}

// maxDatabases bounds the search for databases when INFO does not list them.
const maxDatabases = fsm.MaxDatabases + 1

// databases returns the databases that may contain keys. If INFO lists none, it probes with SELECT,
// because managed services and proxies omit INFO sections.
func (p *scanPass) databases(c *client.Conn) (databases []int, err error) {
	info, err := c.Info("keyspace")
	if err != nil && client.Code(err) == "" {
		return nil, sourceError(c, err)
	}
	for name := range info {
		if db, err := strconv.Atoi(strings.TrimPrefix(name, "db")); err == nil {
			databases = append(databases, db)
		}
	}
	if len(databases) > 0 {
		slices.Sort(databases)
		return databases, nil
	}
	for db := 1; db < maxDatabases; db++ {
		databases = append(databases, db-1)
		switch _, err := c.Do("SELECT", strconv.Itoa(db)); {
		case client.Code(err) == "NOPERM":
			p.conv.skip(db, "any keys in this and higher databases, because INFO lists none and this user may not run SELECT")
			return databases, nil
		case client.Code(err) == "ERR": // past the last database
			return databases, nil
		case err != nil:
			return nil, sourceError(c, err)
		}
	}
	return append(databases, maxDatabases-1), nil
}

// selectDB selects a database. It tolerates an error reply for database 0, since single-database
// servers may refuse SELECT.
func selectDB(c *client.Conn, db int) error {
	if _, err := c.Do("SELECT", strconv.Itoa(db)); db != 0 || client.Code(err) == "" {
		return err
	}
	return nil
}

func (p *scanPass) copyFunctions(c *client.Conn) error {
	dump, err := c.Do("FUNCTION", "DUMP")
	switch {
	case err == nil:
		p.version, _ = rdb.PayloadVersion(dump.Str)
		return p.w.home().put(importstep.Command{Args: [][]byte{[]byte("FUNCTION"), wordRestore, functionsPayload(dump.Str), []byte("FLUSH")}})
	case client.Code(err) != "ERR":
		return sourceError(c, err)
	}
	if info, _ := c.Info("server"); !isBeforeRedis7(info) { // older servers have no functions
		p.hiddenFunctions = err
	}
	return nil
}

// scanKeys calls fn with successive batches of the keys in a database.
func scanKeys(ctx context.Context, c *client.Conn, db int, fn func(keys []resp.Value) error) error {
	if err := selectDB(c, db); err != nil {
		return sourceError(c, err)
	}
	for cursor := "0"; ctx.Err() == nil; {
		reply, err := c.Do("SCAN", cursor, "COUNT", strconv.Itoa(scanCount))
		if err == nil && len(reply.Elems) != 2 {
			err = resp.ErrProtocol
		}
		if err != nil {
			return sourceError(c, err)
		}
		if err := fn(reply.Elems[1].Elems); err != nil {
			return err
		}
		if cursor = reply.Elems[0].Text(); cursor == "0" {
			break
		}
	}
	return ctx.Err()
}

func (p *scanPass) copyDatabase(ctx context.Context, c *client.Conn, db int) error {
	return scanKeys(ctx, c, db, func(keys []resp.Value) error {
		for batch := range slices.Chunk(keys, dumpBatch) {
			if err := p.copyKeys(c, db, batch); err != nil {
				return err
			}
			if err := p.checkDroppedRules(c, db); err != nil {
				return err
			}
		}
		sent, _ := p.w.keyCounts()
		p.out.progress(func(l *progress.Line) { l.Show(sent, p.bytes, 0) })
		return nil
	})
}

// copyKeys copies keys with DUMP and PTTL. It reads all replies even after an error reply, to keep
// the connection in sync.
func (p *scanPass) copyKeys(c *client.Conn, db int, keys []resp.Value) (first error) {
	p.series = nil
	for _, key := range keys {
		c.Send([]byte("DUMP"), key.Str)
		c.Send([]byte("PTTL"), key.Str)
	}
	_ = c.Flush() // Receive reports any error
	for _, key := range keys {
		value, err1 := c.Receive()
		ttl, err2 := c.Receive()
		for _, err := range []error{err1, err2} {
			if err != nil && client.Code(err) == "" {
				return sourceError(c, err)
			} else if first == nil {
				first = sourceError(c, err)
			}
		}
		if first == nil && !value.IsNull() && ttl.Int != -2 && ttl.Int != 0 {
			first = p.copyKey(db, key.Str, value.Str, max(ttl.Int, 0))
		}
	}
	return first
}

// copyKey restores a key with a relative TTL, so that the source's clock is irrelevant.
func (p *scanPass) copyKey(db int, key, payload []byte, ttl int64) error {
	if p.version == 0 {
		p.version, _ = rdb.PayloadVersion(payload)
	}
	r, err := rdbfile.Inspect(payload)
	if err != nil {
		r = &rdb.Record{What: rdb.Foreign, Why: "cannot parse its DUMP payload: " + err.Error()}
	}
	if r.DB, r.Key = db, key; !p.conv.accept(r) {
		return nil
	}
	if isSeries(r) {
		p.series = append(p.series, key)
	}
	p.bytes += int64(len(key) + len(payload))
	return p.w.putKey(importstep.Command{DB: db, Args: [][]byte{wordRestore, key, strconv.AppendInt(nil, ttl, 10), r.Value, wordReplace}})
}

// sweep deletes the cluster's keys that no longer exist in the source.
func (p *scanPass) sweep(ctx context.Context) error {
	return p.scanCluster(ctx, func(db int, keys []resp.Value) error {
		for i, m := range p.masters {
			owned := slices.DeleteFunc(slices.Clone(keys), func(key resp.Value) bool { return !m.ownsKey(key.Str) })
			if err := p.removeAbsent(p.conns[i], db, owned); err != nil {
				return err
			}
		}
		return nil
	})
}

// scanCluster calls fn with successive batches of the keys in all groups and databases of the cluster.
func (p *scanPass) scanCluster(ctx context.Context, fn func(db int, keys []resp.Value) error) error {
	return p.w.each(func(g *route) error {
		node, err := g.to.(*Cluster).DialLeader(ctx)
		if err != nil {
			return retryableError{err}
		}
		defer node.Close()
		info, infoErr := node.Info("keyspace")
		for _, db := range usedDatabases(info, infoErr, p.Live.databases) {
			if err := scanKeys(ctx, node, db, func(keys []resp.Value) error { return fn(db, keys) }); err != nil {
				return err
			}
		}
		return nil
	})
}

func (p *scanPass) removeAbsent(c *client.Conn, db int, keys []resp.Value) (first error) {
	if len(keys) == 0 {
		return nil
	}
	err := selectDB(c, db)
	hasDB := err == nil
	if !hasDB && client.Code(err) != "ERR" {
		return sourceError(c, err)
	}
	for i := 0; hasDB && i < len(keys); i++ {
		c.Send([]byte("EXISTS"), keys[i].Str)
	}
	_ = c.Flush() // Receive reports any error
	for _, key := range keys {
		var exists resp.Value
		if hasDB {
			if exists, err = c.Receive(); err != nil && client.Code(err) == "" {
				return sourceError(c, err)
			} else if first == nil {
				first = sourceError(c, err)
			}
		}
		if first == nil && exists.Int == 0 {
			p.removed++
			first = p.w.ownerOf(key.Str).put(importstep.Command{DB: db, Args: [][]byte{[]byte("DEL"), key.Str}})
		}
	}
	return first
}
