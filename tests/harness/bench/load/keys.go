package load

import (
	"bytes"
	"math/rand/v2"
)

// keyLength is the length of a key in redis-benchmark's format, key:000000000042.
const keyLength = 16

// AppendKey overwrites dst with the key for number.
func AppendKey(dst []byte, number int) []byte {
	dst = append(dst[:0], "key:000000000000"...)
	for i := keyLength - 1; number > 0 && i >= 4; i-- {
		dst[i] = byte('0' + number%10)
		number /= 10
	}
	return dst
}

// Keyspace describes the keys and values of a load.
type Keyspace struct {
	Keys int // 0 to Keys-1
	Size int // of each value, in bytes
}

func (k Keyspace) value() []byte { return bytes.Repeat([]byte("v"), k.Size) }

// random returns a per-caller source for choosing keys.
func (k Keyspace) random(caller int) *rand.Rand {
	return rand.New(rand.NewPCG(uint64(caller)+1, uint64(k.Keys)))
}

var (
	wordSet = []byte("SET")
	wordGet = []byte("GET")
)
