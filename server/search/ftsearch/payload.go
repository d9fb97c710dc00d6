package ftsearch

import (
	"fmt"
	"math/bits"

	"github.com/raftkv/raftkv/fsm/search/schema"
	"github.com/raftkv/raftkv/server/search/index"
)

// loadPayload returns the value of a document's PAYLOAD_FIELD. As in Redis, a JSON document has none, and neither has a
// hash whose field is empty.
func (s *search) loadPayload(key string) (string, error) {
	if s.def.PayloadField == "" || s.def.On != schema.Hash {
		return "", nil
	}
	payload, _, err := s.src.Load(key, s.def.PayloadField, false)
	return payload, err
}

// hammingScore returns the score of the scorer HAMMING, which compares the payloads of the query and a document.
func (s *search) hammingScore(key string) (score float64, x index.Explanation, err error) {
	payload, err := s.loadPayload(key)
	if payload == "" || len(payload) != len(s.payload) {
		return 0, index.Explanation{Text: "Payloads provided to scorer vary in length"}, err
	}
	distance := 0
	for i := range len(payload) {
		distance += bits.OnesCount8(payload[i] ^ s.payload[i])
	}
	if score = 1 / float64(distance+1); s.explainScores {
		x.Text = fmt.Sprintf("String length is %d. Bit count is %d. Result is (1 / count + 1) = %.2f", len(payload), distance, score)
	}
	return score, x, nil
}
