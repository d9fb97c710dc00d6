package resp

import "github.com/raftkv/raftkv/resp/bigcopy"

// AppendInSteps is bigcopy.Append for byte slices.
func AppendInSteps(dst, src []byte) []byte { return bigcopy.Append(dst, src) }
