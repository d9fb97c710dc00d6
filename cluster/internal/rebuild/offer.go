package rebuild

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"io"
)

// Offer describes a copy of a node's state. It is sent as JSON.
type Offer struct {
	From  string // the node that has it
	Index uint64 // the place in the log that the state is of
	Size  int64  // in bytes
	Sum   string // SHA-256 in hexadecimal
}

// ErrSpoiled says that the copy that arrived is not the one that was offered.
var ErrSpoiled = errors.New("the leader's state arrived damaged")

// Reader reads the copy that was offered. It calls fetch for parts of at most that many
// bytes, and fails at the end if the copy was damaged.
func (o Offer) Reader(part int64, fetch func(offset, size int64) ([]byte, error)) io.Reader {
	return &reader{offer: o, part: part, fetch: fetch, sum: sha256.New()}
}

type reader struct {
	offer Offer
	part  int64
	fetch func(offset, size int64) ([]byte, error)
	at    int64  // how much was fetched
	rest  []byte // fetched, not read yet
	sum   hash.Hash
}

func (r *reader) Read(b []byte) (int, error) {
	if len(r.rest) == 0 && r.at == r.offer.Size {
		if hex.EncodeToString(r.sum.Sum(nil)) != r.offer.Sum {
			return 0, ErrSpoiled
		}
		return 0, io.EOF
	}
	if len(r.rest) == 0 {
		want := min(r.part, r.offer.Size-r.at)
		part, err := r.fetch(r.at, want)
		if err == nil && int64(len(part)) != want {
			err = ErrSpoiled
		}
		if err != nil {
			return 0, fmt.Errorf("%s did not send all of its state: %w", r.offer.From, err)
		}
		r.at += want
		r.sum.Write(part)
		r.rest = part
	}
	n := copy(b, r.rest)
	r.rest = r.rest[n:]
	return n, nil
}
