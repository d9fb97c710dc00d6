package rdb

import "github.com/raftkv/raftkv/fsm/workmem"

// functionsVersion is the RDB version of FUNCTION DUMP, that of Redis 7.2.
const functionsVersion = 11

// FunctionError is an error from DecodeFunctions, with Redis's exact text.
type FunctionError string

func (r FunctionError) Error() string { return string(r) }

// Errors returned by DecodeFunctions.
const (
	ErrOldFunction  FunctionError = "Pre-GA function format not supported"
	ErrNoFunction   FunctionError = "given type is not a function"
	ErrNoFunctionIn FunctionError = "Failed loading library payload"
)

// AppendFunctions appends the FUNCTION DUMP payload for the given library sources.
func AppendFunctions(dst []byte, codes [][]byte) []byte {
	w := &writer{b: dst, start: len(dst)}
	for _, code := range codes {
		w.b = append(w.b, codeFunction)
		w.string(code)
	}
	return w.end(functionsVersion)
}

// DecodeFunctions returns the library sources in a payload that has passed Check. It allocates at
// most limit bytes.
func DecodeFunctions(m *workmem.Meter, payload []byte, limit int) (codes [][]byte, err error) {
	r := &reader{rest: payload[:len(payload)-footerSize], budget: limit, memory: m}
	for len(r.rest) > 0 {
		switch r.byte() {
		case codeFunction:
		case codeOldFunction:
			return nil, ErrOldFunction
		default:
			return nil, ErrNoFunction
		}
		const listBytes = 48
		codes = append(codes, r.string())
		if r.tooLarge || !m.Reserve(listBytes) {
			return nil, ErrTooLarge
		}
		if r.bad {
			return nil, ErrNoFunctionIn
		}
	}
	return codes, nil
}
