package load

import "math/rand/v2"

// keyLength is the length of a key in redis-benchmark's format, key:000000000042.
const keyLength = 16

// AppendKey overwrites dst with the key for number.
func AppendKey(dst []byte, number int) []byte {
	dst = append(dst[:0], "key:000000000000"...)
	putDigits(dst[len("key:"):keyLength], number)
	return dst
}

// putDigits fills dst with number, padded with zeros.
func putDigits(dst []byte, number int) {
	for i := len(dst) - 1; i >= 0; i-- {
		dst[i] = byte('0' + number%10)
		number /= 10
	}
}

// Keyspace describes the keys and values of a load.
type Keyspace struct {
	Keys int // 0 to Keys-1
	Size int // of each value, in bytes
}

// Value returns random printable bytes, like redis-benchmark's. A repeated byte would make
// compressed snapshots of large values nearly free.
func (k Keyspace) Value() []byte {
	value := make([]byte, k.Size)
	_, _ = rand.NewChaCha8([32]byte{}).Read(value) // never fails
	for i, b := range value {
		value[i] = '0' + b%64
	}
	return value
}

// random returns a per-caller source for choosing keys.
func (k Keyspace) random(caller int) *rand.Rand {
	return rand.New(rand.NewPCG(uint64(caller)+1, uint64(k.Keys)))
}

var (
	wordSet = []byte("SET")
	wordGet = []byte("GET")
)
