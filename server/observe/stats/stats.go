// Package stats counts a server's connections, commands, bytes and errors. The counters are
// monotonic because Prometheus reads them too; CONFIG RESETSTAT only moves the baseline that INFO
// subtracts.
package stats

import (
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// Stats holds a server's cumulative counters. It is safe for concurrent use.
type Stats struct {
	Connections       atomic.Int64 // connections accepted
	Rejected          atomic.Int64 // connections rejected by maxclients or protected mode
	Commands          atomic.Int64
	BytesIn           atomic.Int64
	BytesOut          atomic.Int64
	QueryDisconnects  atomic.Int64 // disconnects for client-query-buffer-limit
	OutputDisconnects atomic.Int64 // disconnects for client-output-buffer-limit or a stalled reader
	EvictedClients    atomic.Int64 // disconnects for lack of memory
	errors            atomic.Int64 // error replies

	PartialScripts PartialScripts // since the last Reset

	commands commands
	reads    Command   // all reads, with the latency of their whole batch
	writes   histogram // likewise
	codes    errorCodes
	rates    rates

	mu   sync.Mutex
	base Counts // guarded by mu; values at the last Reset
}

// New returns the counters of a server started at now.
func New(now time.Time) *Stats {
	s := &Stats{}
	s.rates.at = now
	return s
}

// Keyspace holds the counters maintained by the state machine.
type Keyspace struct {
	Expired, Evicted, Hits, Misses                    uint64
	ExpiredActive, ExpiredFields, ExpiredFieldsActive uint64
}

func (k Keyspace) since(b Keyspace) Keyspace {
	return Keyspace{
		Expired: k.Expired - b.Expired, Evicted: k.Evicted - b.Evicted, Hits: k.Hits - b.Hits, Misses: k.Misses - b.Misses,
		ExpiredActive: k.ExpiredActive - b.ExpiredActive, ExpiredFields: k.ExpiredFields - b.ExpiredFields,
		ExpiredFieldsActive: k.ExpiredFieldsActive - b.ExpiredFieldsActive,
	}
}

// Counts is a snapshot of the counters.
type Counts struct {
	Connections, Rejected, Commands, Errors, BytesIn, BytesOut int64
	QueryDisconnects, OutputDisconnects, EvictedClients        int64
	Keyspace
}

func (s *Stats) snapshot(k Keyspace) Counts {
	return Counts{
		Connections: s.Connections.Load(), Rejected: s.Rejected.Load(), Commands: s.Commands.Load(),
		Errors: s.errors.Load(), BytesIn: s.BytesIn.Load(), BytesOut: s.BytesOut.Load(),
		QueryDisconnects: s.QueryDisconnects.Load(), OutputDisconnects: s.OutputDisconnects.Load(),
		EvictedClients: s.EvictedClients.Load(),
		Keyspace:       k,
	}
}

// SinceReset returns the counts since the last Reset.
func (s *Stats) SinceReset(k Keyspace) Counts {
	n := s.snapshot(k)
	s.mu.Lock()
	defer s.mu.Unlock()
	b := &s.base
	return Counts{
		Connections: n.Connections - b.Connections, Rejected: n.Rejected - b.Rejected, Commands: n.Commands - b.Commands,
		Errors: n.Errors - b.Errors, BytesIn: n.BytesIn - b.BytesIn, BytesOut: n.BytesOut - b.BytesOut,
		QueryDisconnects: n.QueryDisconnects - b.QueryDisconnects, OutputDisconnects: n.OutputDisconnects - b.OutputDisconnects,
		EvictedClients: n.EvictedClients - b.EvictedClients,
		Keyspace:       n.since(b.Keyspace),
	}
}

// Reset implements CONFIG RESETSTAT.
func (s *Stats) Reset(k Keyspace) {
	now := s.snapshot(k)
	s.mu.Lock()
	s.base = now
	s.mu.Unlock()
	s.commands.reset()
	s.codes.reset()
	s.PartialScripts.reset()
}

// Error counts an error reply under its code, the first word of text.
func (s *Stats) Error(text string) {
	s.errors.Add(1)
	s.codes.count(text, false)
}

// ErrorAsOther is like Error, except that ErrorTotals counts the reply as "other". INFO still shows its code, as Redis does.
func (s *Stats) ErrorAsOther(text string) {
	s.errors.Add(1)
	s.codes.count(text, true)
}

// Errors returns the sorted error codes seen since the last Reset, and their counts.
func (s *Stats) Errors() (words []string, counts []int64) { return s.codes.all() }

// maxErrorCodes limits the number of distinct error codes.
const maxErrorCodes = 128

// errorCodes counts errors by their first word.
type errorCodes struct {
	mu     sync.Mutex
	counts map[string]int64           // guarded by mu; since the last reset
	totals [len(knownCodes) + 1]int64 // guarded by mu; since startup, by codeIndex
}

func (w *errorCodes) count(text string, asOther bool) {
	word, _, _ := strings.Cut(text, " ")
	total := codeIndex(word)
	if asOther {
		total = len(knownCodes)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.totals[total]++
	if w.counts == nil {
		w.counts = make(map[string]int64)
	}
	if _, known := w.counts[word]; known || len(w.counts) < maxErrorCodes {
		w.counts[word]++
	}
}

func (w *errorCodes) all() (words []string, counts []int64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	words = slices.Sorted(maps.Keys(w.counts))
	for _, word := range words {
		counts = append(counts, w.counts[word])
	}
	return words, counts
}

func (w *errorCodes) reset() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.counts = nil
}

// rates holds the averages over the last sampling window, which is at least minRateWindow long.
type rates struct {
	mu                   sync.Mutex
	at                   time.Time // guarded by mu; time of the last sample
	commands, read, sent int64     // guarded by mu
	commandRate, in, out float64   // guarded by mu; per second
}

const minRateWindow = 100 * time.Millisecond

// Rates returns the commands, bytes read and bytes written per second since the previous sample. It
// takes a new sample at most every 100ms.
func (s *Stats) Rates(now time.Time) (commands, in, out float64) {
	r := &s.rates
	r.mu.Lock()
	defer r.mu.Unlock()
	if span := now.Sub(r.at); span >= minRateWindow {
		n, read, sent := s.Commands.Load(), s.BytesIn.Load(), s.BytesOut.Load()
		seconds := span.Seconds()
		r.commandRate = float64(n-r.commands) / seconds
		r.in = float64(read-r.read) / seconds
		r.out = float64(sent-r.sent) / seconds
		r.at, r.commands, r.read, r.sent = now, n, read, sent
	}
	return r.commandRate, r.in, r.out
}
