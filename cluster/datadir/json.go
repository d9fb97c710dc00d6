package datadir

import (
	"bytes"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"os"

	"github.com/raftkv/raftkv/cluster/sys/atomicfile"
)

// writeJSON atomically replaces a file with the JSON encoding of v.
func writeJSON(root *os.Root, name string, v any) error {
	text, err := json.MarshalIndent(v, "", "  ")
	if err != nil {
		return err
	}
	return atomicfile.WriteIn(root, name, append(text, '\n'))
}

// jsonSum returns a checksum over all fields of a JSON object except "sum". Parsing alone does not
// detect corruption, because a bit flip can leave the JSON well-formed.
func jsonSum(text []byte) (string, error) {
	var fields map[string]any
	dec := json.NewDecoder(bytes.NewReader(text))
	dec.UseNumber()
	if err := dec.Decode(&fields); err != nil {
		return "", err
	}
	delete(fields, "sum")
	plain, err := json.Marshal(fields)
	return fmt.Sprintf("%08x", crc32.Checksum(plain, crc32.MakeTable(crc32.Castagnoli))), err
}

// sumOf returns the jsonSum of v's JSON encoding.
func sumOf(v any) (string, error) {
	text, err := json.Marshal(v)
	if err != nil {
		return "", err
	}
	return jsonSum(text)
}
