package httpapi

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"mime"
	"net/http"
	"os"
	"strings"
	"time"

	"github.com/raftkv/raftkv/resp"
)

const (
	octetStream = "application/octet-stream"
	// jsonOverhead is the number of bytes allowed in a JSON body in addition to the value.
	jsonOverhead = 4096
	// maxJSONExpansion is the worst-case JSON expansion of one byte: \u0000.
	maxJSONExpansion = 6
	// maxJSONBytes limits JSON bodies, since parsing takes several times their size in memory.
	// Larger values must be sent as raw bytes.
	maxJSONBytes = 100 << 20
)

// bodyFormat is how a PUT body encodes the value.
type bodyFormat int

const (
	asJSON     bodyFormat = iota // {"value": …}
	asBytes                      // the body is the value
	autoDetect                   // JSON if the body parses as {"value": …}, otherwise raw bytes
)

// formatOf derives the body format from Content-Type. curl -d sends x-www-form-urlencoded by
// default and strips newlines from files, so such a body must be JSON. curl -T and most libraries
// send no Content-Type.
func formatOf(r *http.Request) (bodyFormat, error) {
	kind, _, err := mime.ParseMediaType(r.Header.Get("Content-Type"))
	if err != nil && !errors.Is(err, mime.ErrInvalidMediaParameter) {
		kind = "" // ignore a malformed header
	}
	switch {
	case kind == "":
		return autoDetect, nil
	case kind == "application/json", kind == "application/x-www-form-urlencoded":
		return asJSON, nil
	case strings.HasPrefix(kind, "multipart/"):
		return 0, errors.New("forms are not supported: send raw bytes (curl -T FILE), or {\"value\": …} as application/json")
	}
	return asBytes, nil
}

// readValue reads the value for key from the request body. On failure it writes the error response
// and returns false.
func (s *Server) readValue(w http.ResponseWriter, r *http.Request, key string) (value []byte, ok bool) {
	f, err := formatOf(r)
	if err == nil {
		err = checkEncoding(r)
	}
	if err != nil {
		writeError(w, http.StatusUnsupportedMediaType, err.Error())
		return nil, false
	}
	largest := s.MaxValue(len(key))
	bound, inJSON := largest, min(maxJSONExpansion*largest+jsonOverhead, maxJSONBytes)
	switch f {
	case asJSON:
		bound = inJSON
	case autoDetect:
		bound = max(largest, inJSON)
	}
	body, err := readBody(w, r, bound)
	if err == nil {
		value, err = parseValue(f, body, bodyless(r))
	}
	switch {
	case errors.Is(err, errLongJSON), isTooLarge(err) && f == asJSON && bound == maxJSONBytes:
		writeError(w, http.StatusRequestEntityTooLarge, errLongJSON.Error())
	case isTooLarge(err), err == nil && int64(len(value)) > largest:
		tooLarge(w, largest)
	case err != nil:
		writeBodyError(w, err)
	default:
		return value, true
	}
	return nil, false
}

// checkEncoding rejects a compressed body.
func checkEncoding(r *http.Request) error {
	if c := r.Header.Get("Content-Encoding"); c != "" && !strings.EqualFold(c, "identity") {
		return fmt.Errorf("Content-Encoding %s is not supported: send the body uncompressed", c)
	}
	return nil
}

// bodyless reports whether the request has no body, as opposed to an empty body.
func bodyless(r *http.Request) bool {
	return r.Header.Get("Content-Length") == "" && len(r.TransferEncoding) == 0
}

var errLongJSON = fmt.Errorf(`a JSON body can have at most %d bytes: send a longer value as raw bytes, with Content-Type %s`, maxJSONBytes, octetStream)

// looksLikeValue reports whether body starts like {"value": …}.
func looksLikeValue(body []byte) bool {
	rest, is := bytes.CutPrefix(bytes.TrimLeft(body, " \t\r\n"), []byte("{"))
	rest = bytes.TrimLeft(rest, " \t\r\n")
	return is && (bytes.HasPrefix(rest, []byte(`"value"`)) || bytes.HasPrefix(rest, []byte(`"encoding"`)))
}

// parseValue extracts the value from a body.
func parseValue(f bodyFormat, body []byte, bodyless bool) ([]byte, error) {
	if f == asBytes && !bodyless {
		return body, nil
	}
	if bodyless {
		return nil, errors.New(`the body is missing: send {"value": …} as JSON, or raw bytes (curl -T FILE)`)
	}
	if f == autoDetect && len(body) > maxJSONBytes {
		if looksLikeValue(body) {
			return nil, errLongJSON
		}
		return body, nil
	}
	fields, err := parseObject(body, "value", "encoding")
	if _, has := fields["value"]; f == autoDetect && (err != nil || !has) {
		return body, nil
	}
	if err != nil {
		return nil, fmt.Errorf(`%w; send {"value": …} as JSON, or raw bytes with Content-Type %s (curl -T FILE)`, err, octetStream)
	}
	return fields.value()
}

// readBody reads at most bound bytes. A longer body yields an error that satisfies isTooLarge.
func readBody(w http.ResponseWriter, r *http.Request, bound int64) ([]byte, error) {
	if r.ContentLength > bound {
		return nil, &http.MaxBytesError{Limit: bound}
	}
	if b, ok := r.Body.(*budgetedBody); ok {
		b.w, b.r = w, r
	}
	body, err := readAll(http.MaxBytesReader(w, r.Body, bound), r.ContentLength, func() { extendDeadlines(w) })
	switch {
	case errors.Is(err, errBusy):
		return nil, err
	case errors.Is(err, io.ErrUnexpectedEOF):
		return nil, errors.New("the body is shorter than its Content-Length")
	case err != nil && !isTooLarge(err) && !errors.Is(err, os.ErrDeadlineExceeded):
		return nil, fmt.Errorf("the body could not be read: %w", err)
	}
	return body, err
}

// readAll is like io.ReadAll, but never allocates more than twice what it has read, whatever size
// was announced. It calls progress after every progressBytes.
func readAll(r io.Reader, announced int64, progress func()) ([]byte, error) {
	b := make([]byte, 0, 512)
	for next := progressBytes; ; {
		if len(b) == cap(b) {
			capacity := 2 * cap(b)
			if n := int(announced) + 1; n > len(b) { // one extra byte to detect EOF
				capacity = min(capacity, n)
			}
			b = resp.AppendInSteps(make([]byte, 0, capacity), b)
		}
		n, err := r.Read(b[len(b):cap(b)])
		if b = b[:len(b)+n]; len(b) >= next {
			next = len(b) + progressBytes
			progress()
		}
		if err == io.EOF {
			return b, nil
		}
		if err != nil {
			return b, err
		}
	}
}

// progressBytes is how many bytes a request must transfer to get its deadlines extended. A client
// that transfers less within readTimeout times out.
const progressBytes = 16 << 20

// extendDeadlines restarts the read timeout of a request that is making progress.
func extendDeadlines(w http.ResponseWriter) {
	_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(readTimeout)) // supported by all our connections
}

// writeBodyError responds to an error from reading the body.
func writeBodyError(w http.ResponseWriter, err error) {
	var large *http.MaxBytesError
	switch {
	case errors.Is(err, errBusy):
		unavailable(w, err.Error())
	case errors.As(err, &large):
		writeError(w, http.StatusRequestEntityTooLarge, fmt.Sprintf("the body is too large: at most %d bytes are allowed", large.Limit))
	case errors.Is(err, os.ErrDeadlineExceeded):
		writeError(w, http.StatusRequestTimeout, "the body took too long to arrive")
	default:
		writeError(w, http.StatusBadRequest, err.Error())
	}
}

func tooLarge(w http.ResponseWriter, bound int64) {
	writeError(w, http.StatusRequestEntityTooLarge, fmt.Sprintf("the value is too large: at most %d bytes fit under this key", bound))
}

func isTooLarge(err error) bool {
	var e *http.MaxBytesError
	return errors.As(err, &e)
}
