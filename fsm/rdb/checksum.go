package rdb

import (
	"encoding/binary"
	"hash/crc64"
)

// crcTables holds the slicing-by-8 tables of Redis's CRC-64. Package crc64 caches such tables only for
// its own polynomials and would rebuild these on every call.
var crcTables = func() (t [8]crc64.Table) {
	t[0] = *crc64.MakeTable(0x95ac9329ac4bc9b5)
	for i := 1; i < len(t); i++ {
		for b, sum := range t[i-1] {
			t[i][b] = t[0][byte(sum)] ^ sum>>8
		}
	}
	return t
}()

func checksum(b []byte) uint64 { return updateChecksum(0, b) }

// updateChecksum extends sum with b. Unlike package crc64, it does not invert the input or output.
func updateChecksum(sum uint64, b []byte) uint64 {
	for ; len(b) >= 8; b = b[8:] {
		sum ^= binary.LittleEndian.Uint64(b)
		sum = (crcTables[7][byte(sum)] ^ crcTables[6][byte(sum>>8)]) ^ (crcTables[5][byte(sum>>16)] ^ crcTables[4][byte(sum>>24)]) ^
			((crcTables[3][byte(sum>>32)] ^ crcTables[2][byte(sum>>40)]) ^ (crcTables[1][byte(sum>>48)] ^ crcTables[0][sum>>56]))
	}
	for _, c := range b {
		sum = crcTables[0][byte(sum)^c] ^ sum>>8
	}
	return sum
}
