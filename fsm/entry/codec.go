package entry

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/wire"
)

// A batch is encoded as follows. Numbers are varints unless a size is given.
//
//	version          cluster version
//	flags            wall offset (v4); steps, maxmemory, evicts (v8); subscribers (v9); capacity (v11);
//	                 overlaps (v13); cold capacity (v14); thaw, overdrawn, receivers (v15)
//	id               8 bytes, little-endian
//	now              signed
//	wall offset      signed, if flagged
//	steps            signed, if flagged
//	maxmemory        signed, if flagged; then threshold minus maxmemory
//	capacity         signed, if flagged
//	cold capacity    signed, if flagged
//	thaw             signed, if flagged
//	receivers        if flagged: count, then a hash in 8 bytes and two numbers for each
//	proposal count, then for each proposal:
//	  flags          atomic, system, database, watches, several databases;
//	                 waits, blocked, callers (v5); ticket (v6); chain (v15)
//	  ticket         if flagged: term, then number in 8 bytes
//	  chain          if flagged: 8 bytes
//	  database       if flagged; otherwise 0
//	  watches        if flagged: count, then database, key and version of each
//	  command count, then for each command:
//	    database     if flagged as several
//	    arguments    count, then length and bytes of each
//	    caller       if flagged: flags (full, permissions; user (v6); origin (v13); arrival (v15)), then the
//	                 permissions, the user, the origin's user and address, and the signed arrival time, each if flagged
//
// Each new optional field gets its own flag bit. A binary that does not know the bit fails with
// ErrVersion instead of misreading the rest. There is no checksum, because the log store has one
// per entry.

// Batch flags.
const (
	flagWallOffset = 1 << iota
	flagSteps
	flagMaxMemory
	flagEvicts
	flagSubscribers
	flagCapacity
	flagOverlaps
	flagCold
	flagThaw
	flagOverdrawn
	flagDefinitions
	flagReceivers
)

// Caller flags.
const (
	flagFull = 1 << iota
	flagPermissions
	flagUser
	flagOrigin
	flagArrived

	baseCallerFlags = flagFull | flagPermissions
)

// Proposal flags.
const (
	flagAtomic = 1 << iota
	flagSystem
	flagDB
	flagWatches
	flagMultipleDBs
	flagWaits
	flagBlocked
	flagCallers
	flagTicket
	flagChain

	baseProposalFlags = flagAtomic | flagSystem | flagDB | flagWatches | flagMultipleDBs
)

var (
	// ErrVersion means that a newer binary wrote the batch. This binary must not apply it or any
	// later entry.
	ErrVersion = errors.New("log entry was written by a newer version")
	// ErrCorrupt means that the data is not a valid batch.
	ErrCorrupt = errors.New("log entry is corrupt")
)

// Append appends the encoding of b to dst. It omits Read commands, and proposals that have only
// reads and no ticket.
func Append(dst []byte, b *Batch) []byte {
	dst = binary.AppendUvarint(dst, uint64(b.Version))
	flags := b.flags()
	dst = binary.AppendUvarint(dst, flags)
	dst = binary.LittleEndian.AppendUint64(dst, b.ID)
	dst = binary.AppendVarint(dst, b.Now)
	if flags&flagWallOffset != 0 {
		dst = binary.AppendVarint(dst, b.WallOffset)
	}
	if flags&flagSteps != 0 {
		dst = binary.AppendVarint(dst, b.Budget.Steps)
	}
	if flags&flagMaxMemory != 0 {
		dst = binary.AppendVarint(dst, b.Budget.MaxMemory)
		dst = binary.AppendVarint(dst, b.Budget.Threshold-b.Budget.MaxMemory)
	}
	if flags&flagCapacity != 0 {
		dst = binary.AppendVarint(dst, b.Budget.Capacity)
	}
	if flags&flagCold != 0 {
		dst = binary.AppendVarint(dst, b.Budget.Cold)
	}
	if flags&flagThaw != 0 {
		dst = binary.AppendVarint(dst, b.Budget.Thaw)
	}
	if flags&flagDefinitions != 0 {
		dst = binary.AppendVarint(dst, b.Budget.Definitions)
	}
	if flags&flagReceivers != 0 {
		dst = appendReceivers(dst, b.Receivers)
	}
	count := 0
	for i := range b.Proposals {
		if b.Proposals[i].inLog(b.Version) {
			count++
		}
	}
	dst = binary.AppendUvarint(dst, uint64(count))
	for i := range b.Proposals {
		if p := &b.Proposals[i]; p.inLog(b.Version) {
			dst = p.append(dst, b.Version)
		}
	}
	return dst
}

// IDOf returns the ID of an encoded batch without decoding the rest, or 0 if data is too short.
func IDOf(data []byte) uint64 {
	c := wire.NewCursor(data)
	c.Uvarint() // version
	c.Uvarint() // flags
	return c.Uint64()
}

func (b *Batch) flags() (flags uint64) {
	flags = flagIf(b.WallOffset != 0 && b.Version >= feature.WallClock, flagWallOffset)
	if b.Version >= feature.Budgets {
		flags |= flagIf(b.Budget.Steps != 0, flagSteps) | flagIf(b.Budget.MaxMemory != 0, flagMaxMemory) |
			flagIf(b.Budget.Evicts, flagEvicts)
	}
	flags |= flagIf(b.Budget.Capacity != 0 && b.Version >= feature.Capacity, flagCapacity)
	flags |= flagIf(b.Budget.Cold != 0 && b.Version >= feature.ColdValues, flagCold)
	flags |= flagIf(b.ThawLimit() != 0, flagThaw) | flagIf(b.Overdrawn(), flagOverdrawn)
	flags |= flagIf(b.Budget.Definitions != 0 && b.Version >= feature.ReservedMemory, flagDefinitions)
	flags |= flagIf(b.hasReceivers(), flagReceivers)
	flags |= flagIf(b.Budget.Overlaps && b.Version >= feature.Overlap, flagOverlaps)
	return flags | flagIf(b.Subscribers && b.Version >= feature.ScriptPublish, flagSubscribers)
}

// ThawLimit returns Budget.Thaw, or 0 if the batch's version does not encode that field. The result is therefore the
// same on the leader and on the replicas that decode the batch.
func (b *Batch) ThawLimit() int64 {
	if b.Version < feature.ReservedMemory {
		return 0
	}
	return b.Budget.Thaw
}

// Overdrawn returns Budget.Overdrawn, or false if the batch's version is too old for all replicas to honor it.
func (b *Batch) Overdrawn() bool { return b.Budget.Overdrawn && b.Version >= feature.ReservedMemory }

func flagIf(cond bool, flag uint64) uint64 {
	if cond {
		return flag
	}
	return 0
}

// HeadSize is an upper bound on the encoded size of a batch without its proposals and receivers.
const HeadSize = 11*binary.MaxVarintLen64 + 8

// Size returns an upper bound on the encoded size of p.
func (p *Proposal) Size() int {
	const number = binary.MaxVarintLen32 // enough for every count and length
	n := 4 * number
	if p.Ticket.Term != 0 {
		n += binary.MaxVarintLen64 + 8
	}
	if p.Chain != 0 {
		n += 8
	}
	for i := range p.Watches {
		n += 2*number + len(p.Watches[i].Key) + binary.MaxVarintLen64
	}
	for i := range p.Commands {
		if p.Commands[i].Read {
			continue
		}
		n += 2 * number
		for _, arg := range p.Commands[i].Args {
			n += number + len(arg)
		}
		if c := p.Commands[i].Caller; c != nil {
			n += 3*number + len(c.Permissions) + len(c.User)
			if c.Arrived != 0 {
				n += binary.MaxVarintLen64
			}
			if o := c.Origin; o != nil {
				n += 2*number + len(o.User) + len(o.Address)
			}
		}
	}
	return n
}

// inLog reports whether p is written to the log. A read-only proposal is written only if it has a
// ticket, because the follower that forwarded it performs the read at that log position.
func (p *Proposal) inLog(version uint16) bool { return p.loggedCount() > 0 || p.hasTicket(version) }

func (p *Proposal) hasTicket(version uint16) bool {
	return p.Ticket.Term != 0 && version >= feature.Forwarding
}

// loggedCount returns the number of commands that are encoded.
func (p *Proposal) loggedCount() int {
	n := 0
	for i := range p.Commands {
		if !p.Commands[i].Read {
			n++
		}
	}
	return n
}

func (p *Proposal) append(dst []byte, version uint16) []byte {
	flags := flagIf(p.Atomic, flagAtomic) | flagIf(p.System, flagSystem) | flagIf(p.DB != 0, flagDB) |
		flagIf(len(p.Watches) > 0, flagWatches) | flagIf(p.usesMultipleDBs(), flagMultipleDBs) |
		flagIf(p.hasTicket(version), flagTicket) | flagIf(p.Chain != 0 && version >= feature.Chains, flagChain)
	if version >= feature.Blocking {
		flags |= flagIf(p.Waits, flagWaits) | flagIf(p.Blocked, flagBlocked) | flagIf(p.hasCallers(version), flagCallers)
	}
	dst = binary.AppendUvarint(dst, flags)
	if flags&flagTicket != 0 {
		dst = binary.LittleEndian.AppendUint64(binary.AppendUvarint(dst, p.Ticket.Term), p.Ticket.Number)
	}
	if flags&flagChain != 0 {
		dst = binary.LittleEndian.AppendUint64(dst, p.Chain)
	}
	if p.DB != 0 {
		dst = appendDB(dst, p.DB)
	}
	if len(p.Watches) > 0 {
		dst = binary.AppendUvarint(dst, uint64(len(p.Watches)))
		for i := range p.Watches {
			w := &p.Watches[i]
			dst = appendDB(dst, w.DB)
			dst = appendBytes(dst, w.Key)
			dst = binary.AppendUvarint(dst, w.Version)
		}
	}
	return p.appendCommands(dst, flags, version)
}

// usesMultipleDBs reports whether a logged command runs in a database other than p.DB.
func (p *Proposal) usesMultipleDBs() bool {
	for i := range p.Commands {
		if !p.Commands[i].Read && p.DBOf(i) != p.DB {
			return true
		}
	}
	return false
}

// hasCallers reports whether any logged command has caller data to encode.
func (p *Proposal) hasCallers(version uint16) bool {
	for i := range p.Commands {
		if c := &p.Commands[i]; !c.Read && c.Caller.flags(version) != 0 {
			return true
		}
	}
	return false
}

func (c *Caller) flags(version uint16) uint64 {
	if c == nil {
		return 0
	}
	return flagIf(c.Full, flagFull) | flagIf(len(c.Permissions) > 0, flagPermissions) |
		flagIf(len(c.User) > 0 && version >= feature.Dedup, flagUser) | flagIf(c.Origin != nil && version >= feature.Origins, flagOrigin) |
		flagIf(c.Arrived != 0 && version >= feature.Series810, flagArrived)
}

func (p *Proposal) appendCommands(dst []byte, flags uint64, version uint16) []byte {
	dst = binary.AppendUvarint(dst, uint64(p.loggedCount()))
	for i := range p.Commands {
		if p.Commands[i].Read {
			continue
		}
		if flags&flagMultipleDBs != 0 {
			dst = appendDB(dst, p.DBOf(i))
		}
		dst = binary.AppendUvarint(dst, uint64(len(p.Commands[i].Args)))
		for _, arg := range p.Commands[i].Args {
			dst = appendBytes(dst, arg)
		}
		if flags&flagCallers != 0 {
			dst = appendCaller(dst, p.Commands[i].Caller, version)
		}
	}
	return dst
}

func appendCaller(dst []byte, c *Caller, version uint16) []byte {
	flags := c.flags(version)
	dst = binary.AppendUvarint(dst, flags)
	if flags&flagPermissions != 0 {
		dst = appendBytes(dst, c.Permissions)
	}
	if flags&flagUser != 0 {
		dst = appendBytes(dst, c.User)
	}
	if flags&flagOrigin != 0 {
		dst = appendBytes(appendBytes(dst, []byte(c.Origin.User)), []byte(c.Origin.Address))
	}
	if flags&flagArrived != 0 {
		dst = binary.AppendVarint(dst, c.Arrived)
	}
	return dst
}

// appendDB appends the low 32 bits of a database number. Invalid numbers are left for the Machine
// to reject, because an undecodable entry would stop every node.
func appendDB(dst []byte, db int) []byte { return binary.AppendUvarint(dst, uint64(uint32(db))) }

func appendBytes(dst, b []byte) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(b))), b...)
}

// Decode decodes a batch. Keys and arguments alias data, with clipped capacity, so data must not be
// modified afterwards. The error wraps ErrVersion or ErrCorrupt.
func Decode(data []byte) (*Batch, error) { return new(Decoder).Decode(data) }

// Decoder decodes successive batches into reused memory. The zero value is ready to use.
type Decoder struct {
	d     decoder
	batch Batch
}

// Decode is like the function Decode, but its result is valid only until the next call.
func (d *Decoder) Decode(data []byte) (*Batch, error) {
	clear(d.batch.Proposals) // see slab.reset
	ps := d.batch.Proposals[:0]
	if cap(ps) > maxRetained {
		ps = nil
	}
	d.d.begin(data)
	d.batch = d.d.batch(ps)
	switch err := d.d.End(); {
	case err == nil:
		return &d.batch, nil
	case errors.Is(err, ErrVersion):
		return nil, err
	default:
		return nil, fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
}

// decoder reads the parts of a batch.
type decoder struct {
	wire.Cursor
	cmds slab[Command]
	args slab[[]byte]
	// The proposal and caller flags that are valid in the batch's version.
	proposalFlags, callerFlags uint64
}

func (d *decoder) begin(data []byte) {
	d.Cursor = wire.NewCursor(data)
	d.cmds.reset()
	d.args.reset()
}

// batch reads a batch. It reuses ps for the proposals.
func (d *decoder) batch(ps []Proposal) Batch {
	version := d.Uvarint()
	if version == 0 || version > feature.Newest {
		d.Fail(fmt.Errorf("%w: version %d, but this binary supports up to %d", ErrVersion, version, feature.Newest))
	}
	known := flagIf(version >= feature.WallClock, flagWallOffset) |
		flagIf(version >= feature.Budgets, flagSteps|flagMaxMemory|flagEvicts) |
		flagIf(version >= feature.ScriptPublish, flagSubscribers) | flagIf(version >= feature.Capacity, flagCapacity) |
		flagIf(version >= feature.Overlap, flagOverlaps) | flagIf(version >= feature.ColdValues, flagCold) |
		flagIf(version >= feature.ReservedMemory, flagThaw|flagOverdrawn|flagDefinitions) |
		flagIf(version >= feature.ScriptReceivers, flagReceivers)
	d.proposalFlags = baseProposalFlags | flagIf(version >= feature.Blocking, flagWaits|flagBlocked|flagCallers) |
		flagIf(version >= feature.Forwarding, flagTicket) | flagIf(version >= feature.Chains, flagChain)
	d.callerFlags = baseCallerFlags | flagIf(version >= feature.Dedup, flagUser) | flagIf(version >= feature.Origins, flagOrigin) |
		flagIf(version >= feature.Series810, flagArrived)
	flags := d.flags(known)
	b := Batch{Version: uint16(version), ID: d.Uint64(), Now: d.Varint(), Subscribers: flags&flagSubscribers != 0, Proposals: ps}
	if flags&flagWallOffset != 0 {
		b.WallOffset = d.Varint()
	}
	b.Budget = d.budget(flags)
	if flags&flagReceivers != 0 {
		b.Receivers = d.receivers()
	}
	n := d.Count()
	if d.Err() != nil || n == 0 {
		return b
	}
	// A Proposal is far larger in memory than encoded, so do not trust n for preallocation.
	b.Proposals = slices.Grow(b.Proposals, min(n, 128))
	for range n {
		p := d.proposal()
		if d.Err() != nil {
			return b
		}
		b.Proposals = append(b.Proposals, p)
	}
	return b
}

func (d *decoder) budget(flags uint64) Limits {
	b := Limits{Evicts: flags&flagEvicts != 0, Overlaps: flags&flagOverlaps != 0, Overdrawn: flags&flagOverdrawn != 0}
	if flags&flagSteps != 0 {
		b.Steps = d.Varint()
	}
	if flags&flagMaxMemory != 0 {
		b.MaxMemory = d.Varint()
		if above := d.Varint(); b.MaxMemory != 0 {
			b.Threshold = b.MaxMemory + above
		}
	}
	if flags&flagCapacity != 0 {
		b.Capacity = d.Varint()
	}
	if flags&flagCold != 0 {
		b.Cold = d.Varint()
	}
	if flags&flagThaw != 0 {
		b.Thaw = d.Varint()
	}
	if flags&flagDefinitions != 0 {
		b.Definitions = d.Varint()
	}
	return b
}

func (d *decoder) proposal() Proposal {
	flags := d.flags(d.proposalFlags)
	p := Proposal{Atomic: flags&flagAtomic != 0, System: flags&flagSystem != 0, Waits: flags&flagWaits != 0, Blocked: flags&flagBlocked != 0}
	if flags&flagTicket != 0 {
		if p.Ticket = (Ticket{Term: d.Uvarint(), Number: d.Uint64()}); p.Ticket.Term == 0 {
			d.Fail(errors.New("ticket has a zero term"))
		}
	}
	if flags&flagChain != 0 {
		p.Chain = d.Uint64()
	}
	if flags&flagDB != 0 {
		p.DB = d.db()
	}
	if flags&flagWatches != 0 {
		for range d.Count() {
			w := Watch{DB: d.db(), Key: d.Bytes(), Version: d.Uvarint()}
			if d.Err() != nil {
				return p
			}
			p.Watches = append(p.Watches, w)
		}
	}
	p.Commands = d.cmds.take(d.Count(), d.Len())
	for i := range p.Commands {
		p.Commands[i] = Command{} // the slab is not cleared
		if flags&flagMultipleDBs != 0 {
			if db := d.db(); db != p.DB {
				p.Commands[i].In(db)
			}
		}
		args := d.args.take(d.Count(), d.Len())
		for j := range args {
			args[j] = d.Bytes()
		}
		if d.Err() != nil {
			return p
		}
		p.Commands[i].Args = args
		if flags&flagCallers != 0 {
			p.Commands[i].Caller = d.caller()
		}
	}
	return p
}

// caller returns nil if no caller flag is set.
func (d *decoder) caller() *Caller {
	flags := d.flags(d.callerFlags)
	if flags == 0 {
		return nil
	}
	c := &Caller{Full: flags&flagFull != 0}
	if flags&flagPermissions != 0 {
		c.Permissions = d.Bytes()
	}
	if flags&flagUser != 0 {
		c.User = d.Bytes()
	}
	if flags&flagOrigin != 0 {
		c.Origin = &Origin{User: string(d.Bytes()), Address: string(d.Bytes())}
	}
	if flags&flagArrived != 0 {
		c.Arrived = d.Varint()
	}
	return c
}

// flags reads flag bits and fails if any is not in known.
func (d *decoder) flags(known uint64) uint64 {
	f := d.Uvarint()
	if f&^known != 0 {
		d.Fail(fmt.Errorf("%w: unknown flags %#x", ErrVersion, f&^known))
	}
	return f
}

func (d *decoder) db() int {
	n := d.Uvarint()
	if n > math.MaxUint32 {
		d.Fail(errors.New("database number is out of range"))
		return 0
	}
	return int(int32(n))
}

// slab carves the many small slices of a batch out of one allocation. It does not clear their
// elements.
type slab[T any] struct {
	buf  []T
	used int // elements of buf in use
	need int // elements handed out since the last reset
}

// maxRetained caps the elements retained between batches, so that one huge batch does not pin
// memory forever.
const maxRetained = 1 << 16

// reset reclaims all slices.
func (s *slab[T]) reset() {
	switch {
	case s.need > maxRetained:
		s.buf = nil
	case s.need > len(s.buf): // expect the next batch to be similar
		s.buf = make([]T, s.need)
	default:
		clear(s.buf[:s.used]) // do not pin the previous batch's data
	}
	s.used, s.need = 0, 0
}

// take returns a slice of n elements. remaining is an upper bound on the elements that this call
// and all later calls can need.
func (s *slab[T]) take(n, remaining int) []T {
	if n > len(s.buf)-s.used {
		s.buf, s.used = make([]T, max(n, min(128, remaining))), 0
	}
	t := s.buf[s.used : s.used+n : s.used+n]
	s.used += n
	s.need += n
	return t
}
