package datadir

import (
	"encoding/json"
	"errors"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"slices"
	"sync"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/system"
)

// AddressBook maps node IDs to Raft addresses (host:port) and persists them in peers.json. Raft
// identifies nodes by ID only, so that addresses can change across restarts, and a node needs its
// peers' addresses before it can replicate anything.
//
// It also caches the last applied member list. After a restart the state machine is empty until a
// leader reports the commit index, but clients need the leader's address immediately. It keeps the
// members' capacities too, for those that are down when this node starts.
//
// All of this is a hint: an unreadable file does not prevent startup.
type AddressBook struct {
	dir *Dir
	log *slog.Logger

	mu      sync.RWMutex
	addrs   map[string]string // guarded by mu
	members []system.Member   // immutable; guarded by mu
	index   uint64            // log index at which members was current; guarded by mu

	capacities map[string]api.MemberCapacity // immutable; guarded by mu

	writeMu sync.Mutex // serializes writes to the file
	writers sync.WaitGroup
}

// addressBookFile is the JSON format of peers.json.
type addressBookFile struct {
	Addresses  map[string]string             `json:"addresses"`
	Index      uint64                        `json:"index"`
	Members    []system.Member               `json:"members"`
	Capacities map[string]api.MemberCapacity `json:"capacities,omitempty"`
	Sum        string                        `json:"sum,omitempty"` // checksum of the other fields
}

// OpenAddressBook loads the address book of dir. It starts empty if the file is missing or
// unreadable.
func OpenAddressBook(dir *Dir, log *slog.Logger) *AddressBook {
	b := &AddressBook{dir: dir, log: log, addrs: map[string]string{}}
	file, err := readAddressBook(dir.File(PeersFile))
	switch {
	case errors.Is(err, fs.ErrNotExist):
	case err != nil:
		log.Warn("cannot read the address book; starting with an empty one", "file", dir.File(PeersFile), "error", err)
	default:
		b.addrs, b.members, b.index, b.capacities = file.Addresses, file.Members, file.Index, file.Capacities
	}
	return b
}

// ReadAddresses returns the addresses in a stopped node's peers.json, by node ID.
func ReadAddresses(path string) (map[string]string, error) {
	file, err := readAddressBook(path)
	return file.Addresses, err
}

func readAddressBook(path string) (file addressBookFile, err error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return file, err
	}
	return parseAddressBook(text)
}

// parseAddressBook decodes peers.json and verifies its checksum.
func parseAddressBook(text []byte) (file addressBookFile, err error) {
	if err := json.Unmarshal(text, &file); err != nil {
		return file, err
	}
	sum, err := jsonSum(text)
	if err == nil && (file.Addresses == nil || file.Sum != "" && file.Sum != sum) {
		err = errors.New("checksum mismatch")
	}
	return file, err
}

// Address returns the address of a node.
func (b *AddressBook) Address(id string) (string, bool) {
	b.mu.RLock()
	defer b.mu.RUnlock()
	addr, ok := b.addrs[id]
	return addr, ok
}

// Others returns the addresses of all nodes except the given one.
func (b *AddressBook) Others(except string) []string {
	b.mu.RLock()
	defer b.mu.RUnlock()
	var all []string
	for id, addr := range b.addrs {
		if id != except {
			all = append(all, addr)
		}
	}
	return all
}

// Learn records an address seen in a handshake or request. The file is written in the background.
func (b *AddressBook) Learn(id, addr string) {
	b.mu.Lock()
	changed := addr != "" && b.addrs[id] != addr
	if changed {
		b.addrs[id] = addr
	}
	b.mu.Unlock()
	if changed {
		b.writers.Go(b.write)
	}
}

// Members returns the cached member list, which the caller must not change, and reports whether it is
// newer than the state at the given applied index.
func (b *AddressBook) Members(index uint64) (members []system.Member, newer bool) {
	b.mu.RLock()
	defer b.mu.RUnlock()
	return b.members, b.index > index
}

// SetMembers records the replicated member list as of a log index. Addresses of unknown nodes are
// always added; known addresses are replaced only if overwrite is set. The file is written in the
// background.
func (b *AddressBook) SetMembers(members []system.Member, index uint64, overwrite bool) {
	b.mu.Lock()
	changed := index > b.index && !slices.Equal(members, b.members)
	if index > b.index {
		b.index, b.members = index, members
	}
	for _, m := range members {
		if current, known := b.addrs[m.ID]; m.Raft != "" && current != m.Raft && (overwrite || !known) {
			b.addrs[m.ID], changed = m.Raft, true
		}
	}
	b.mu.Unlock()
	if changed {
		b.writers.Go(b.write)
	}
}

// Capacities returns the members' capacities by node ID, which the caller must not change.
func (b *AddressBook) Capacities() map[string]api.MemberCapacity {
	b.mu.RLock()
	defer b.mu.RUnlock()
	return b.capacities
}

// SetCapacities takes ownership of all. The file is written in the background.
func (b *AddressBook) SetCapacities(all map[string]api.MemberCapacity) {
	b.mu.Lock()
	b.capacities = all
	b.mu.Unlock()
	b.writers.Go(b.write)
}

func (b *AddressBook) write() {
	b.writeMu.Lock()
	defer b.writeMu.Unlock()
	b.mu.RLock()
	file := addressBookFile{Addresses: maps.Clone(b.addrs), Index: b.index, Members: b.members, Capacities: b.capacities}
	b.mu.RUnlock()
	sum, err := sumOf(file)
	if file.Sum = sum; err == nil {
		err = writeJSON(b.dir.root, PeersFile, file)
	}
	if err != nil {
		b.log.Warn("cannot write the address book", "file", b.dir.File(PeersFile), "error", err)
	}
}

// Close waits for background writes. The book must not be updated afterwards.
func (b *AddressBook) Close() { b.writers.Wait() }
