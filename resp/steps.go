package resp

import "github.com/raftkv/raftkv/resp/bigcopy"

// AppendInSteps is append for data of perhaps hundreds of megabytes. See package bigcopy.
func AppendInSteps(dst, src []byte) []byte { return bigcopy.Append(dst, src) }
