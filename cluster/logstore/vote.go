package logstore

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"sync"
)

// voteFileSize is the space preallocated for the vote file, so that a node can vote on a full disk.
// It is several times what the values need.
const voteFileSize = 256 << 10

// Stable store keys. The first three are hashicorp/raft's; keyVote is ours and holds LastVoteTerm
// and LastVoteCand as one value.
var (
	keyCurrentTerm  = []byte("CurrentTerm")
	keyLastVoteTerm = []byte("LastVoteTerm")
	keyLastVoteCand = []byte("LastVoteCand")
	keyVote         = []byte("raftkv.vote")
)

// VoteStore is a raft.StableStore backed by raft-boltdb. It adds checksums and makes votes atomic.
//
// hashicorp/raft stores a vote in two calls, term first. A crash between them would pair the new
// term with the old candidate and allow a second vote in that term. VoteStore therefore stages the
// term in memory, invisible to readers, and writes it together with the candidate.
//
// A missing key yields the error text "not found", which hashicorp/raft matches. After a failed
// write, all writes fail. VoteStore is safe for concurrent use.
type VoteStore struct {
	file *boltFile

	mu     sync.Mutex
	staged *uint64 // term awaiting its candidate, or nil; guarded by mu
}

// CreateVote creates and opens an empty store for the given cluster, like CreateLog.
func CreateVote(path, uuid string) (*VoteStore, error) {
	if err := createFile(path, voteFileSpec(uuid)); err != nil {
		return nil, err
	}
	return OpenVote(path, uuid)
}

// OpenVote opens an existing store. It returns the same errors as OpenLog.
func OpenVote(path, uuid string) (*VoteStore, error) {
	return openVote(path, voteFileSpec(uuid))
}

// ReadVote is like OpenVote but read-only.
func ReadVote(path, uuid string) (*VoteStore, error) {
	spec := voteFileSpec(uuid)
	spec.readOnly = true
	return openVote(path, spec)
}

func openVote(path string, spec fileSpec) (*VoteStore, error) {
	f, err := openFile(path, spec)
	if err != nil {
		return nil, err
	}
	return &VoteStore{file: f}, nil
}

// voteFileSpec describes the vote file. It is created with a zero term and vote, so a missing key means
// corruption and not "never voted".
func voteFileSpec(uuid string) fileSpec {
	zero := make([]byte, 8)
	return fileSpec{
		kind: "vote", uuid: uuid, minSize: voteFileSize,
		initial: map[string][]byte{
			string(sealedKey(keyCurrentTerm)): sealValue(keyCurrentTerm, zero),
			string(sealedKey(keyVote)):        sealValue(keyVote, zero),
		},
		check: func(f *boltFile) error { return (&VoteStore{file: f}).check() },
		hasState: func(f *boltFile) (bool, error) {
			v := &VoteStore{file: f}
			_, termErr := v.Get(keyCurrentTerm)
			_, voteErr := v.Get(keyLastVoteTerm)
			// Unreadable values count as state, so that such a file is never replaced.
			return !errors.Is(termErr, errNotFound) || !errors.Is(voteErr, errNotFound), nil
		},
	}
}

// check verifies that the term and the vote are present and intact. A legacy file without checksums
// may lack the vote.
func (v *VoteStore) check() error {
	_, legacyErr := v.file.get(keyCurrentTerm)
	for _, key := range [][]byte{keyCurrentTerm, keyVote} {
		_, err := v.get(key)
		if errors.Is(err, errNotFound) && legacyErr != nil {
			return damaged(v.file.path, fmt.Sprintf("key %q is missing", key))
		}
		if err != nil && !errors.Is(err, errNotFound) {
			return err
		}
	}
	return nil
}

// Close closes the file.
func (v *VoteStore) Close() error { return v.file.Close() }

// IsStaged reports whether SetUint64 keeps the value of key in memory instead of writing it.
func IsStaged(key []byte) bool { return string(key) == string(keyLastVoteTerm) }

// SetUint64 stores a number. LastVoteTerm is only kept in memory until LastVoteCand is set.
func (v *VoteStore) SetUint64(key []byte, val uint64) error {
	switch string(key) {
	case string(keyLastVoteTerm):
		v.mu.Lock()
		v.staged = &val
		v.mu.Unlock()
		return nil
	case string(keyLastVoteCand):
		return fmt.Errorf("key %s holds the candidate, not an integer", key)
	default:
		return v.put(key, binary.BigEndian.AppendUint64(nil, val))
	}
}

// Set stores a value. Setting LastVoteCand writes the whole vote, and returns ErrNoStagedTerm
// unless LastVoteTerm was set first.
func (v *VoteStore) Set(key, val []byte) error {
	switch string(key) {
	case string(keyLastVoteTerm):
		return fmt.Errorf("cannot store bytes under numeric key %s", key)
	case string(keyLastVoteCand):
		v.mu.Lock()
		term := v.staged
		v.staged = nil // consumed even if the write fails
		v.mu.Unlock()
		if term == nil {
			return fmt.Errorf("%s: %w", v.file.path, ErrNoStagedTerm)
		}
		return v.put(keyVote, append(binary.BigEndian.AppendUint64(nil, *term), val...))
	default:
		return v.put(key, val)
	}
}

// GetUint64 returns a stored number.
func (v *VoteStore) GetUint64(key []byte) (uint64, error) {
	val, err := v.Get(key)
	if err != nil {
		return 0, err
	}
	if len(val) != 8 {
		return 0, damaged(v.file.path, fmt.Sprintf("value of %s has %d bytes, expected 8", key, len(val)))
	}
	return binary.BigEndian.Uint64(val), nil
}

// Get returns a stored value.
func (v *VoteStore) Get(key []byte) ([]byte, error) {
	term := string(key) == string(keyLastVoteTerm)
	if !term && string(key) != string(keyLastVoteCand) {
		val, err := v.get(key)
		if err == nil && string(key) == string(keyCurrentTerm) && isZeroTerm(val) {
			return nil, errNotFound
		}
		return val, err
	}
	vote, err := v.get(keyVote)
	if errors.Is(err, errNotFound) {
		return v.file.get(key) // legacy format
	}
	if err != nil {
		return nil, err
	}
	if len(vote) < 8 {
		return nil, damaged(v.file.path, "vote record is too short")
	}
	if isZeroTerm(vote[:8]) {
		return nil, errNotFound
	}
	if term {
		return vote[:8], nil
	}
	return vote[8:], nil
}

// put stores val with a checksum over key and value.
func (v *VoteStore) put(key, val []byte) error {
	return v.file.write(func() error { return v.file.store.Set(sealedKey(key), sealValue(key, val)) })
}

func sealValue(key, val []byte) []byte {
	return append(binary.LittleEndian.AppendUint32(nil, valueSum(key, val)), val...)
}

// unsealValue verifies and strips the checksum added by sealValue.
func unsealValue(key, sealed []byte) (val []byte, ok bool) {
	if len(sealed) < sumSize || binary.LittleEndian.Uint32(sealed) != valueSum(key, sealed[sumSize:]) {
		return nil, false
	}
	return sealed[sumSize:], true
}

// get returns the value stored by put, falling back to a legacy value without a checksum.
func (v *VoteStore) get(key []byte) ([]byte, error) {
	sealed, err := v.file.get(sealedKey(key))
	if errors.Is(err, errNotFound) {
		return v.file.get(key)
	}
	if err != nil {
		return nil, err
	}
	val, ok := unsealValue(key, sealed)
	if !ok {
		return nil, damaged(v.file.path, fmt.Sprintf("checksum mismatch for key %q", key))
	}
	return val, nil
}

// sealedKey returns the key for a checksummed value, distinct from the legacy key.
func sealedKey(key []byte) []byte { return append([]byte("sum:"), key...) }

func valueSum(key, val []byte) uint32 {
	return crc32.Update(crc32.Checksum(key, castagnoli), castagnoli, val)
}

// isZeroTerm reports whether val is the placeholder in a new file. Real terms start at 1.
func isZeroTerm(val []byte) bool { return len(val) == 8 && binary.BigEndian.Uint64(val) == 0 }
