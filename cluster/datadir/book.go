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

	"github.com/raftkv/raftkv/fsm/system"
)

// Book is the address book, kept in peers.json. It maps node ids to Raft addresses
// (host:port), because Raft knows nodes by id only and an address may change between
// restarts. It is on disk because a node must find the others before it can know what is
// replicated.
//
// The book also keeps the replicated members, as of the last change that was applied.
// After a restart the Machine is empty until a leader says what is committed, but clients
// want to know at once where that leader is.
//
// All of it is a hint: a book that cannot be read does not keep a node from starting.
type Book struct {
	dir *Dir
	log *slog.Logger

	mu      sync.RWMutex
	addrs   map[string]string // guarded by mu
	members []system.Member   // guarded by mu; replaced, never changed
	at      uint64            // guarded by mu; the log index that members is of

	save    sync.Mutex // one writer of the file at a time
	writers sync.WaitGroup
}

// bookFile is the book as it lies on disk.
type bookFile struct {
	Addresses map[string]string `json:"addresses"`
	Index     uint64            `json:"index"`
	Members   []system.Member   `json:"members"`
	Sum       string            `json:"sum,omitempty"` // a checksum of the rest
}

// OpenBook reads the address book of a data directory. If that is not possible, it starts
// an empty one.
func OpenBook(dir *Dir, log *slog.Logger) *Book {
	b := &Book{dir: dir, log: log, addrs: map[string]string{}}
	file, err := readBook(dir.File(BookFile))
	switch {
	case errors.Is(err, fs.ErrNotExist):
	case err != nil:
		log.Warn("address book not readable; starting with an empty one", "file", dir.File(BookFile), "error", err)
	default:
		b.addrs, b.members, b.at = file.Addresses, file.Members, file.Index
	}
	return b
}

// ReadAddresses returns the addresses that a stopped node's peers.json holds, by node id.
func ReadAddresses(path string) (map[string]string, error) {
	file, err := readBook(path)
	return file.Addresses, err
}

func readBook(path string) (file bookFile, err error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return file, err
	}
	return parseBook(text)
}

// parseBook decodes a book, and returns an error unless it is whole.
func parseBook(text []byte) (file bookFile, err error) {
	if err := json.Unmarshal(text, &file); err != nil {
		return file, err
	}
	sum, err := jsonSum(text)
	if err == nil && (file.Addresses == nil || file.Sum != "" && file.Sum != sum) {
		err = errors.New("wrong checksum")
	}
	return file, err
}

// Address returns the address of a node.
func (b *Book) Address(id string) (string, bool) {
	b.mu.RLock()
	defer b.mu.RUnlock()
	addr, ok := b.addrs[id]
	return addr, ok
}

// Others returns all known addresses but that of one node.
func (b *Book) Others(than string) []string {
	b.mu.RLock()
	defer b.mu.RUnlock()
	var all []string
	for id, addr := range b.addrs {
		if id != than {
			all = append(all, addr)
		}
	}
	return all
}

// Learn notes the address of a node, as a handshake or a request told it. The file is
// written in the background.
func (b *Book) Learn(id, addr string) {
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

// Members returns the members that the book knows. newer says whether they are newer than
// those of a Machine that has applied the log up to index.
func (b *Book) Members(index uint64) (members []system.Member, newer bool) {
	b.mu.RLock()
	defer b.mu.RUnlock()
	return b.members, b.at > index
}

// Note notes the replicated members as of a log index. news says that their addresses are
// newer than the book's; otherwise only those of unknown nodes are taken over. The file is
// written in the background.
func (b *Book) Note(members []system.Member, index uint64, news bool) {
	b.mu.Lock()
	changed := index > b.at && !slices.Equal(members, b.members)
	if index > b.at {
		b.at, b.members = index, members
	}
	for _, m := range members {
		if now, known := b.addrs[m.ID]; m.Raft != "" && now != m.Raft && (news || !known) {
			b.addrs[m.ID], changed = m.Raft, true
		}
	}
	b.mu.Unlock()
	if changed {
		b.writers.Go(b.write)
	}
}

func (b *Book) write() {
	b.save.Lock()
	defer b.save.Unlock()
	b.mu.RLock()
	file := bookFile{Addresses: maps.Clone(b.addrs), Index: b.at, Members: b.members}
	b.mu.RUnlock()
	sum, err := sumOf(file)
	if file.Sum = sum; err == nil {
		err = writeJSON(b.dir.root, BookFile, file)
	}
	if err != nil {
		b.log.Warn("address book not written", "file", b.dir.File(BookFile), "error", err)
	}
}

// Close waits until the file is written. Nothing may be learned after it.
func (b *Book) Close() { b.writers.Wait() }
