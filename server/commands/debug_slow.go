package commands

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"io"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/decimal"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/internal/route"
)

// This file implements the slow DEBUG subcommands: SLEEP, RELOAD and POPULATE.

// debugSleep stalls all clients of this node. Raft keeps running, so a leader stays leader; use
// RAFT.TRANSFER to force a failover.
func debugSleep(s caller, args [][]byte, w *resp.Writer) error {
	if d := leadingSeconds(args[2]); d > 0 {
		s.shared.Sleep.For(d)
		s.shared.Sleep.Wait(s.Context(), s.shared.Stopping)
	}
	w.OK()
	return nil
}

// leadingSeconds parses a numeric prefix like C's strtod. It returns 0 if there is none.
func leadingSeconds(text []byte) time.Duration {
	const maxLen = 400 // fits any double, and bounds the quadratic loop below
	text = bytes.TrimLeft(text, " \t\n\v\f\r")
	text = text[:min(len(text), maxLen)]
	if i := bytes.IndexByte(text, '_'); i >= 0 {
		text = text[:i] // Go allows underscores between digits; C does not
	}
	f, n := 0.0, len(text)
	for ; n > 0; n-- { // find the longest valid prefix
		var err error
		if f, err = strconv.ParseFloat(string(text[:n]), 64); err == nil {
			break
		}
		if f, err = strconv.ParseFloat(string(text[:n])+"p0", 64); err == nil { // Go requires an exponent in hex floats
			break
		}
	}
	if n == 0 || math.IsNaN(f) {
		return 0
	}
	return time.Duration(min(max(f, 0)*float64(time.Second), math.MaxInt64/2))
}

// leadingNumber parses a numeric prefix like C's atoi.
func leadingNumber(text []byte) int64 {
	digits := strings.TrimLeft(string(text), " ")
	end := 0
	for end < len(digits) && ('0' <= digits[end] && digits[end] <= '9' || end == 0 && (digits[0] == '-' || digits[0] == '+')) {
		end++
	}
	n, _ := strconv.ParseInt(digits[:end], 10, 64) // clamps on overflow
	return n
}

const (
	errReloadOption    resp.Error = "ERR DEBUG RELOAD only supports the MERGE, NOFLUSH and NOSAVE options."
	errReloadNoOptions resp.Error = "ERR DEBUG RELOAD takes no options here: it always replaces the whole state, or there would be data that is not in the log"
	errReloadRaced     resp.Error = "ERR this node's state kept changing while it was reloaded: try again when there are fewer writes"
	errReloadMismatch             = "the state read back from the snapshot differs from this node's: nothing was replaced; RAFT.AUDIT compares this node's with the others'"
)

// debugReload takes a snapshot of this node's state, restores it, checks that the restored state
// yields an identical snapshot, and swaps it in. Other clients keep running, so it retries if a log
// entry was applied in the meantime. The Raft log and the other nodes are not involved.
func debugReload(s caller, args [][]byte, w *resp.Writer) error {
	for _, option := range args[2:] {
		switch spec.Upper(option) {
		case "MERGE", "NOFLUSH", "NOSAVE":
		default:
			return errReloadOption
		}
	}
	if len(args) > 2 {
		return errReloadNoOptions
	}
	const tries = 5
	for range tries {
		done, err := s.reload((*fsm.Machine).Restore)
		if err != nil {
			s.shared.Log.Error("DEBUG RELOAD failed", "error", err)
			return resp.Error("ERR " + strings.ReplaceAll(err.Error(), "\n", " "))
		}
		if done {
			s.shared.Log.Info("reloaded state from snapshot", "command", "DEBUG RELOAD")
			w.OK()
			return nil
		}
	}
	return errReloadRaced
}

// reload makes one attempt at DEBUG RELOAD and returns false if the state changed concurrently. The
// restore argument is Machine.Restore except in tests. Reloads are serialized because each holds a
// second copy of the state in memory.
func (s caller) reload(restore func(*fsm.Machine, io.Reader) error) (done bool, err error) {
	s.srv.reloadMu.Lock()
	defer s.srv.reloadMu.Unlock()
	snap := s.shared.Machine.Snapshot()
	defer snap.Release()
	out, in := io.Pipe()
	sum := sha256.New()
	written := make(chan struct{})
	go func() {
		defer close(written)
		_, err := snap.WriteTo(io.MultiWriter(in, sum))
		in.CloseWithError(err) // nil means EOF
	}()
	defer func() {
		_ = out.Close() // unblock the writer
		<-written       // the writer must finish before the snapshot is released
	}()
	fresh := s.shared.Machine.NewEmpty()
	if err := restore(fresh, out); err != nil {
		return false, err
	}
	if _, err := io.Copy(io.Discard, out); err != nil { // drain the pipe to complete the checksum
		return false, err
	}
	if fresh.Digest() != [sha256.Size]byte(sum.Sum(nil)) {
		return false, errors.New(errReloadMismatch)
	}
	return s.shared.Machine.ReplaceAt(fresh, snap.Position()), nil
}

const errPopulateQueued resp.Error = "ERR DEBUG POPULATE is not available inside a transaction: it writes separate log entries, which the transaction would not see"

// debugPopulate creates keys with ordinary replicated commands, so maxmemory and the limit on the
// size of a log entry apply.
func debugPopulate(s caller, args [][]byte, w *resp.Writer) error {
	if s.InExec() { // the transaction's data commands have already run
		return errPopulateQueued
	}
	// The generated writes skip the permission check, so check DEBUG itself against the latest ACL.
	if err := s.AuthorizeLatest(args); err != nil {
		return err
	}
	p := populator{s: s, prefix: "key"}
	var ok bool
	if p.count, ok = decimal.ParseInt(args[2]); !ok || p.count < 0 {
		return resp.ErrNotPositive
	}
	if len(args) > 3 {
		p.prefix = string(args[3])
	}
	if len(args) > 4 {
		if p.size, ok = decimal.ParseInt(args[4]); !ok || p.size < 0 {
			return resp.ErrNotPositive
		}
	}
	if limit := s.shared.Settings.MaxCommand.Load(); p.size > limit-1024-int64(len(p.prefix)) { // subtract to avoid overflow
		return route.TooLarge(limit)
	}
	var err error
	s.Block(func(ctx context.Context) { err = p.create(ctx) })
	if err != nil {
		return err
	}
	w.OK()
	return nil
}

// populator creates the keys of a DEBUG POPULATE.
type populator struct {
	s           caller
	prefix      string
	count, size int64
}

// create adds the missing keys in batches.
func (p *populator) create(ctx context.Context) error {
	const batchKeys, batchBytes = 1000, 1 << 20
	step := max(1, min(batchKeys, batchBytes/(p.size+1)))
	for from := int64(0); from < p.count; from += step {
		if err := ctx.Err(); err != nil {
			return err
		}
		var lines [][][]byte
		for i := from; i < min(from+step, p.count); i++ {
			if key := p.key(i); p.s.ShardState().Access(resp.Slot(key)) != shard.Foreign { // each group creates its own keys
				lines = append(lines, [][]byte{[]byte("SETNX"), key, p.value(i)})
			}
		}
		reply, err := p.s.RunAll(ctx, lines)
		if err != nil {
			return err
		}
		if _, after, ok := bytes.Cut(reply, []byte{'-'}); ok { // successful replies are integers, so '-' starts an error
			line, _, _ := bytes.Cut(after, []byte("\r\n"))
			return resp.Error(line)
		}
	}
	return nil
}

func (p *populator) key(i int64) []byte { return strconv.AppendInt([]byte(p.prefix+":"), i, 10) }

// value returns "value:<num>", truncated or zero-padded to size if a size was given.
func (p *populator) value(i int64) []byte {
	v := strconv.AppendInt([]byte("value:"), i, 10)
	if p.size == 0 {
		return v
	}
	sized := make([]byte, p.size)
	copy(sized, v)
	return sized
}
