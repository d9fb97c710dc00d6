package resp

import "bytes"

// Slots is the number of hash slots in Redis Cluster.
const Slots = 16384

// Slot returns the hash slot of a key: the CRC16 (XMODEM) modulo Slots of the key, or of its hash
// tag, the non-empty text between the first "{" and the next "}". Source: the Redis Cluster
// specification, "Key distribution model".
func Slot[T ~string | ~[]byte](key T) int {
	if open := bytes.IndexByte([]byte(key), '{'); open >= 0 {
		if n := bytes.IndexByte([]byte(key[open+1:]), '}'); n > 0 {
			key = key[open+1 : open+1+n]
		}
	}
	return int(crc16(key) % Slots)
}

// crc16 uses slicing-by-8, which shortens the dependency chain of the bytewise algorithm. It runs
// for every client command.
func crc16[T ~string | ~[]byte](data T) (crc uint16) {
	i := 0
	for ; i+8 <= len(data); i += 8 {
		b := data[i : i+8]
		crc = crcTables[7][byte(crc>>8)^b[0]] ^ crcTables[6][byte(crc)^b[1]] ^
			crcTables[5][b[2]] ^ crcTables[4][b[3]] ^ crcTables[3][b[4]] ^
			crcTables[2][b[5]] ^ crcTables[1][b[6]] ^ crcTables[0][b[7]]
	}
	for ; i < len(data); i++ {
		crc = crc<<8 ^ crcTables[0][byte(crc>>8)^data[i]]
	}
	return crc
}

// crcTables holds the tables for polynomial 0x1021. Table n is for a byte followed by n more bytes.
var crcTables = func() (t [8][256]uint16) {
	for i := range t[0] {
		crc := uint16(i) << 8
		for range 8 {
			if crc&0x8000 != 0 {
				crc = crc<<1 ^ 0x1021
			} else {
				crc <<= 1
			}
		}
		t[0][i] = crc
	}
	for n := 1; n < len(t); n++ {
		for i, crc := range t[n-1] {
			t[n][i] = crc<<8 ^ t[0][crc>>8]
		}
	}
	return t
}()
