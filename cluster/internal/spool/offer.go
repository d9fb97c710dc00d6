package spool

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
)

// Offer describes a copy of a node's state. It is sent as JSON.
type Offer struct {
	From  string // ID of the node that holds the copy
	Index uint64 // log index of the state
	Size  int64  // in bytes
	Sum   string // SHA-256, in hex
}

// ErrCorrupt means the received copy does not match its Offer.
var ErrCorrupt = errors.New("the leader's state arrived damaged")

// Reader returns a reader for the offered copy. It calls fetch for at most part bytes at a time,
// and returns ErrCorrupt instead of io.EOF if the checksum does not match.
func (o Offer) Reader(part int64, fetch func(offset, size int64) ([]byte, error)) io.Reader {
	sum := sha256.New()
	return NewReader(func(offset int64) ([]byte, error) {
		if offset == o.Size {
			if hex.EncodeToString(sum.Sum(nil)) != o.Sum {
				return nil, ErrCorrupt
			}
			return nil, io.EOF
		}
		want := min(part, o.Size-offset)
		chunk, err := fetch(offset, want)
		if err == nil && int64(len(chunk)) != want {
			err = ErrCorrupt
		}
		if err != nil {
			return nil, fmt.Errorf("%s did not send all of its state: %w", o.From, err)
		}
		sum.Write(chunk)
		return chunk, nil
	})
}

// NewReader returns a reader for a file on another node. It calls fetch for one chunk after another, until fetch returns
// io.EOF or another error. All further reads return that error.
func NewReader(fetch func(offset int64) ([]byte, error)) io.Reader { return &reader{fetch: fetch} }

type reader struct {
	fetch   func(offset int64) ([]byte, error)
	fetched int64
	unread  []byte
	err     error
}

func (r *reader) Read(b []byte) (int, error) {
	if len(r.unread) == 0 && r.err == nil {
		r.unread, r.err = r.fetch(r.fetched)
		r.fetched += int64(len(r.unread))
	}
	if r.err != nil {
		return 0, r.err
	}
	n := copy(b, r.unread)
	r.unread = r.unread[n:]
	return n, nil
}
