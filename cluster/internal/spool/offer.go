package spool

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
	return &reader{offer: o, part: part, fetch: fetch, sum: sha256.New()}
}

type reader struct {
	offer Offer
	part  int64
	fetch func(offset, size int64) ([]byte, error)
	at    int64  // bytes fetched
	rest  []byte // fetched but not yet read
	sum   hash.Hash
}

func (r *reader) Read(b []byte) (int, error) {
	if len(r.rest) == 0 && r.at == r.offer.Size {
		if hex.EncodeToString(r.sum.Sum(nil)) != r.offer.Sum {
			return 0, ErrCorrupt
		}
		return 0, io.EOF
	}
	if len(r.rest) == 0 {
		want := min(r.part, r.offer.Size-r.at)
		part, err := r.fetch(r.at, want)
		if err == nil && int64(len(part)) != want {
			err = ErrCorrupt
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
