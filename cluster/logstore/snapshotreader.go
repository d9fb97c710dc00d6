package logstore

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/keyring"
	"github.com/raftkv/raftkv/cluster/sys/maxprocs"
)

// Rewinder is implemented by the readers that Snapshots.Open returns.
type Rewinder interface {
	// Rewind makes the next Read start at the beginning of the content.
	Rewind() error
}

// snapshotReader streams a snapshot's content, verifying each block before returning any of it.
type snapshotReader struct {
	file *os.File
	path string
	head snapshotHeader

	key     dataKey
	binding snapshotBinding

	headerSum uint32
	start     int64  // file offset of the first block
	nextBlock uint64 // sequence number of the next block
	total     uint64 // content size, from the verified trailer
	remaining uint64 // content bytes not yet loaded
	ready     []byte // verified content not yet returned
	block     []byte // backing array of ready
	err       error  // first error; returned by all later reads
}

// openSnapshot opens a snapshot file and verifies its header, trailer and length.
func openSnapshot(disk osFS, path string, keys *keyring.Keyring) (*snapshotReader, error) {
	file, err := disk.openFile(path, os.O_RDONLY)
	if err != nil {
		return nil, err
	}
	r := &snapshotReader{file: file, path: path}
	if err := r.readFrame(keys); err != nil {
		file.Close()
		if _, named := errors.AsType[*FileError](err); named {
			return nil, err
		}
		return nil, snapshotDamaged(path, err)
	}
	r.remaining = r.total
	return r, nil
}

func (r *snapshotReader) readFrame(keys *keyring.Keyring) error {
	info, err := r.file.Stat()
	if err != nil {
		return err
	}
	headSize, err := r.readHeader(info.Size())
	if err != nil {
		return err
	}
	if r.key, err = openDataKey(keys, r.head.Key, r.path); err != nil {
		return err
	}
	r.start = int64(headSize)
	var end [trailerSize]byte
	if _, err := r.file.ReadAt(end[:], info.Size()-trailerSize); err != nil {
		return err
	}
	r.total = binary.LittleEndian.Uint64(end[8:])
	if r.total > uint64(info.Size()) {
		return errors.New("file is incomplete")
	}
	blocks := (r.total + blockSize - 1) / blockSize
	if binary.LittleEndian.Uint32(end[:]) != 0 || binary.LittleEndian.Uint32(end[4:]) != blockSum(r.headerSum, blocks, end[8:]) {
		return errors.New("file is incomplete")
	}
	if uint64(info.Size()) != uint64(headSize)+r.total+blocks*blockPrefix+(blocks+1)*r.key.overhead()+trailerSize {
		return errors.New("file size does not match the trailer")
	}
	return r.authenticateEnd(info.Size())
}

// authenticateEnd verifies the header and the content size of an encrypted file of the given size.
func (r *snapshotReader) authenticateEnd(size int64) error {
	if r.key.aead == nil {
		return nil
	}
	sealed := make([]byte, sealOverhead)
	if _, err := r.file.ReadAt(sealed, size-trailerSize-sealOverhead); err != nil {
		return err
	}
	if _, err := r.key.aead.Open(nil, nil, sealed, r.binding.end(r.total)); err != nil {
		return errAuthentication
	}
	return nil
}

// readHeader reads the header and returns its size, leaving the file at the first block.
func (r *snapshotReader) readHeader(size int64) (int, error) {
	prefix := make([]byte, headerPrefix)
	if _, err := io.ReadFull(r.file, prefix); err != nil {
		return 0, err
	}
	magic := string(prefix[:len(snapshotMagic)])
	if magic != snapshotMagic && magic != sealedMagic {
		return 0, errors.New("not a snapshot, or written by another version of raftkv")
	}
	length := binary.LittleEndian.Uint32(prefix[len(snapshotMagic):])
	r.headerSum = binary.LittleEndian.Uint32(prefix[len(snapshotMagic)+4:])
	if length > maxHeaderSize || int64(length) > size {
		return 0, errors.New("invalid header length")
	}
	js := make([]byte, length)
	if _, err := io.ReadFull(r.file, js); err != nil {
		return 0, err
	}
	if crc32.Checksum(js, castagnoli) != r.headerSum {
		return 0, errors.New("header checksum mismatch")
	}
	if err := json.Unmarshal(js, &r.head); err != nil {
		return 0, err
	}
	if magic != r.head.magic() {
		return 0, errors.New("the magic number does not match the header")
	}
	r.binding = sha256.Sum256(js)
	return headerPrefix + len(js), nil
}

func (r *snapshotReader) meta(id string) *raft.SnapshotMeta {
	return &raft.SnapshotMeta{
		Version: r.head.Version, ID: id, Index: r.head.Index, Term: r.head.Term,
		Configuration: r.head.Configuration, ConfigurationIndex: r.head.ConfigurationIndex,
		Size: int64(r.total),
	}
}

// Read returns verified content.
func (r *snapshotReader) Read(p []byte) (int, error) {
	if len(p) == 0 {
		return 0, nil
	}
	if len(r.ready) == 0 && r.err == nil {
		r.err = r.load()
	}
	if len(r.ready) == 0 {
		return 0, r.err
	}
	n := copy(p, r.ready)
	r.ready = r.ready[n:]
	return n, nil
}

// Rewind implements Rewinder.
func (r *snapshotReader) Rewind() error {
	r.nextBlock, r.remaining, r.ready = 0, r.total, nil
	_, r.err = r.file.Seek(r.start, io.SeekStart)
	return r.err
}

// load reads and verifies the next block.
func (r *snapshotReader) load() error {
	if r.remaining == 0 {
		return io.EOF
	}
	size := min(r.remaining, blockSize)
	stored := size + r.key.overhead()
	if r.block == nil {
		r.block = make([]byte, blockPrefix+stored)
	}
	block := r.block[:blockPrefix+stored]
	maxprocs.WillBlock()
	if _, err := io.ReadFull(r.file, block); err != nil {
		return snapshotDamaged(r.path, err)
	}
	content := block[blockPrefix:]
	if uint64(binary.LittleEndian.Uint32(block)) != stored || binary.LittleEndian.Uint32(block[4:]) != blockSum(r.headerSum, r.nextBlock, content) {
		return snapshotDamaged(r.path, fmt.Errorf("checksum mismatch in block %d", r.nextBlock))
	}
	if r.key.aead != nil {
		var err error
		if content, err = r.key.aead.Open(content[:0], nil, content, r.binding.block(r.nextBlock)); err != nil {
			return snapshotDamaged(r.path, fmt.Errorf("block %d: %w", r.nextBlock, errAuthentication))
		}
	}
	r.nextBlock++
	r.remaining -= size
	r.ready = content
	return nil
}

// Close closes the file.
func (r *snapshotReader) Close() error { return r.file.Close() }

func snapshotDamaged(path string, reason error) error {
	return &FileError{path, ErrDamaged, fmt.Sprintf("the snapshot is damaged (%v); restore this node from its peers (an older snapshot is not used, because it would lose writes)", reason)}
}
