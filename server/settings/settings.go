package settings

import (
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/raftkv/raftkv/fsm/system"
)

// Settings holds one node's values, in Redis's units. Unless noted, it is safe for concurrent use.
type Settings struct {
	Protected  atomic.Bool  // without a password, serve only local clients
	Databases  atomic.Int64 // as configured; the cluster may have more
	MaxClients atomic.Int64
	Timeout    atomic.Int64 // client idle timeout in seconds; 0 disables it
	KeepAlive  atomic.Int64 // TCP keepalive interval in seconds; 0 disables it
	MaxBulk    atomic.Int64 // size limit of an argument
	MaxCommand CommandLimit // size limit of a command or transaction, which the log imposes
	MaxMemory  atomic.Int64 // effective keyspace size limit in bytes; 0 means unlimited
	MaxQuery   atomic.Int64 // size limit of a client's unparsed input
	Output     atomic.Pointer[OutputLimits]

	ReplTimeout atomic.Int64 // seconds; see StreamTimeout

	MaxClientMemory atomic.Pointer[string] // bytes or a percentage; see ClientMemoryLimit

	TrackedKeys     atomic.Int64           // limit on keys tracked for client-side caching; 0 means unlimited
	LatencyTracking atomic.Bool            // report per-command latency in INFO and LATENCY
	Percentiles     atomic.Pointer[string] // the latency percentiles in INFO, separated by spaces

	LatencyThreshold atomic.Int64 // milliseconds
	SlowlogThreshold atomic.Int64 // microseconds
	SlowlogLen       atomic.Int64
	SlowlogArgs      atomic.Int64 // arguments that an entry keeps
	SlowlogArgLen    atomic.Int64 // bytes that an entry keeps of each argument
	ACLLogLen        atomic.Int64
	ACLChannels      atomic.Pointer[string] // acl-pubsub-default
	CertificateUser  atomic.Pointer[string] // tls-auth-clients-user
	LogLevel         slog.LevelVar
	HideUserData     atomic.Bool // hide-user-data-from-log
	LeaderPriority   atomic.Int64
	Zone             atomic.Pointer[string] // the availability zone reported to clients

	Samples, LFUFactor, LFUDecay atomic.Int64 // eviction tuning; the decay time is in minutes

	Backlog         atomic.Int64           // size of the replication backlog in bytes; 0 disables it
	ExportTarget    atomic.Pointer[string] // the server version that RDB files and replication streams are written for
	DropFieldExpiry atomic.Bool

	// Policy and Notify are the eviction policy and the notification classes until the cluster sets
	// them. They must not change while the server runs.
	Policy, Notify string

	mu      sync.Mutex
	texts   map[*Setting]string                  // guarded by mu; the values that were given to settings without a field
	ignored []*Setting                           // guarded by mu; the settings that SetInert has logged
	applies map[*Setting]func(value string) bool // guarded by mu; see Activate
	own     map[*atomic.Int64]int64              // guarded by mu; the values that Adopt has replaced
}

// AutoTarget is the value of export-target that detects each replica's server version
// automatically.
const AutoTarget = "auto"

// DefaultSentinelName is the master name used in most documentation of Sentinel clients.
const DefaultSentinelName = "mymaster"

// New returns the default values.
func New() *Settings {
	s := &Settings{texts: make(map[*Setting]string), applies: make(map[*Setting]func(string) bool)}
	s.MaxCommand.Whole = 16 << 20
	s.Output.Store(new(OutputLimits))
	for _, d := range all {
		if d.field != nil {
			canonical, _ := d.Parse(d.Default) // defaults are valid
			s.Set(d, canonical)
		}
	}
	return s
}

// Get returns this node's value of d, as CONFIG GET reports it.
func (s *Settings) Get(d *Setting) string {
	if d.field == nil {
		return s.text(d)
	}
	switch field := d.field(s).(type) {
	case *atomic.Int64:
		return d.Decode(field.Load())
	case *atomic.Bool:
		if field.Load() {
			return "yes"
		}
		return "no"
	case *atomic.Pointer[string]:
		return *field.Load()
	case *string:
		return *field
	case *atomic.Pointer[OutputLimits]:
		return field.Load().String()
	case *slog.LevelVar:
		return logLevelName(field.Level())
	default:
		panic(fmt.Sprintf("settings: %s has a field of type %T", d.Name, field))
	}
}

func (s *Settings) text(d *Setting) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	value, ok := s.texts[d]
	switch {
	case !ok:
		return d.Default
	case d.Secret && value != "":
		return "(hidden)"
	}
	return value
}

// Set changes this node's value of d. canonical must come from Parse.
func (s *Settings) Set(d *Setting, canonical string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if d.field == nil {
		s.texts[d] = canonical
		return
	}
	switch field := d.field(s).(type) {
	case *atomic.Int64:
		field.Store(d.Encode(canonical))
	case *atomic.Bool:
		field.Store(canonical == "yes")
	case *atomic.Pointer[string]:
		field.Store(&canonical)
	case *string:
		*field = canonical
	case *atomic.Pointer[OutputLimits]:
		limits, _ := ParseOutputLimits(canonical, *field.Load())
		field.Store(&limits)
	case *slog.LevelVar:
		level, _ := parseLogLevel(canonical)
		field.Set(level)
	default:
		panic(fmt.Sprintf("settings: %s has a field of type %T", d.Name, field))
	}
}

// SetInert is like Set for an inert setting. The first time that the value differs from the default,
// it logs that the setting has no effect.
func (s *Settings) SetInert(d *Setting, canonical string, log *slog.Logger) {
	s.mu.Lock()
	_, stored := s.texts[d]
	first := (!stored || s.applies[d] != nil && !slices.Contains(s.ignored, d)) && s.isIgnored(d, canonical)
	if stored || first {
		s.texts[d] = canonical
	}
	if first {
		s.ignored = append(s.ignored, d)
	}
	s.mu.Unlock()
	if first {
		log.Info("Redis setting has no effect", "setting", d.Name, "because", d.WhyNoEffect())
	}
}

// Activate sets an inert setting that has an effect on this node. Unless live is set, later values have none.
func (s *Settings) Activate(d *Setting, canonical string, live bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.texts[d], s.applies[d] = canonical, func(value string) bool { return live || value == canonical }
}

// isIgnored reports whether a value of an inert setting asks for something. s.mu must be held.
func (s *Settings) isIgnored(d *Setting, value string) bool {
	if applies := s.applies[d]; applies != nil {
		return !applies(value)
	}
	return value != d.Default
}

// Ignored returns the sorted names of the settings that were logged as having no effect, and still differ
// from their defaults.
func (s *Settings) Ignored() (names []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, d := range s.ignored {
		if s.isIgnored(d, s.texts[d]) {
			names = append(names, d.Name)
		}
	}
	slices.Sort(names)
	return names
}

// Adopt replaces this node's own numbers with the values that the cluster has set. A number returns to the
// node's own value if the cluster no longer sets it, as when the home group has lost a CONFIG SET in a promotion.
func (s *Settings) Adopt(state *system.State) {
	s.mu.Lock()
	defer s.mu.Unlock()
	dropped := s.own
	s.own = make(map[*atomic.Int64]int64)
	for _, v := range state.Overrides() {
		if d := Find(v.Name); d != nil && d.Scope == Cluster && d.field != nil {
			if field, ok := d.field(s).(*atomic.Int64); ok {
				s.own[field] = field.Swap(v.N)
			}
		}
	}
	for field, n := range dropped {
		if _, adopted := s.own[field]; adopted {
			s.own[field] = n
		} else {
			field.Store(n)
		}
	}
}

// Reset gives the settings in scopes the values that they have in configured, and forgets what the cluster supports.
// Call it when the node moves to another cluster, which may never have set what the old one has.
func (s *Settings) Reset(configured *Settings, scopes ...Scope) {
	s.MaxCommand.raised.Store(false)
	for _, d := range all {
		if value := configured.Get(d); slices.Contains(scopes, d.Scope) && !d.Secret && value != s.Get(d) {
			s.Set(d, value)
		}
	}
}

// MinClientMemoryLimit keeps a wrong maxmemory-clients from locking all clients out, as in Redis.
const MinClientMemoryLimit = 128 << 10

// ClientMemoryLimit returns maxmemory-clients in bytes, or 0 for no limit. A percentage is no limit
// while maxmemory is 0.
func (s *Settings) ClientMemoryLimit() int64 {
	digits, isPercent := strings.CutSuffix(*s.MaxClientMemory.Load(), "%")
	n, _ := strconv.ParseInt(digits, 10, 64)
	switch maxMemory := s.MaxMemory.Load(); {
	case n == 0, isPercent && maxMemory == 0:
		return 0
	case isPercent:
		n *= maxMemory / 100
	}
	return max(n, MinClientMemoryLimit)
}

// CommandLimit is the maximum size of a command. It rises once the cluster can split large commands
// into chunks. The exported fields must not change after first use.
type CommandLimit struct {
	Whole, Chunked int64                         // the limit without and with chunking
	Chunking       func() (now bool, stays bool) // reports whether chunking is enabled, and whether permanently
	raised         atomic.Bool                   // caches that chunking is permanently enabled
}

// Load returns the current limit in bytes.
func (l *CommandLimit) Load() int64 {
	if l.raised.Load() {
		return l.Chunked
	}
	if l.Chunked <= l.Whole {
		return l.Whole
	}
	now, stays := l.Chunking()
	if !now {
		return l.Whole
	}
	l.raised.Store(stays)
	return l.Chunked
}
