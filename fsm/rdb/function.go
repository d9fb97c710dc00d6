package rdb

// functionsVersion is the version with which FUNCTION DUMP writes: Redis 7.2's.
const functionsVersion = 11

// Refusal says in Redis's words why DecodeFunctions takes no libraries from a payload.
type Refusal string

func (r Refusal) Error() string { return string(r) }

// The reasons.
const (
	ErrOldFunction  Refusal = "Pre-GA function format not supported"
	ErrNoFunction   Refusal = "given type is not a function"
	ErrNoFunctionIn Refusal = "Failed loading library payload"
)

// AppendFunctions appends the payload of FUNCTION DUMP for libraries with this code.
func AppendFunctions(dst []byte, codes [][]byte) []byte {
	w := &writer{b: dst, start: len(dst)}
	for _, code := range codes {
		w.b = append(w.b, codeFunction)
		w.string(code)
	}
	return w.end(functionsVersion)
}

// DecodeFunctions returns the code of the libraries in a payload that Check has accepted. It
// allocates no more than most bytes.
func DecodeFunctions(payload []byte, most int) (codes [][]byte, err error) {
	r := &reader{rest: payload[:len(payload)-footer], room: most}
	for len(r.rest) > 0 {
		switch r.byte() {
		case codeFunction:
		case codeOldFunction:
			return nil, ErrOldFunction
		default:
			return nil, ErrNoFunction
		}
		codes = append(codes, r.string())
		if r.bad {
			return nil, ErrNoFunctionIn
		}
	}
	return codes, nil
}
