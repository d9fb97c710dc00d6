package httpapi

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"unicode/utf8"
)

// object holds the undecoded fields of a JSON object.
type object map[string]json.RawMessage

// parseObject parses exactly one JSON object, rejecting unknown and duplicate fields. Its errors
// are suitable for the client.
func parseObject(body []byte, known ...string) (object, error) {
	if !utf8.Valid(body) {
		return nil, errors.New("the body is not valid UTF-8") // encoding/json would silently replace invalid bytes
	}
	var whole json.RawMessage
	if err := json.Unmarshal(body, &whole); err != nil {
		return nil, syntaxError(body, err)
	}
	if kind := kindOf(whole); kind != "an object" {
		return nil, errors.New("the body is " + kind + ", not a JSON object")
	}
	fields := make(object)
	d := json.NewDecoder(bytes.NewReader(whole))
	_, err := d.Token() // opening brace
	for err == nil && d.More() {
		var name json.Token
		var value json.RawMessage
		if name, err = d.Token(); err == nil {
			err = d.Decode(&value)
		}
		if err == nil {
			err = fields.add(fmt.Sprint(name), value, known)
		}
	}
	return fields, err
}

func (o object) add(name string, value json.RawMessage, known []string) error {
	if !slices.Contains(known, name) {
		return fmt.Errorf("unknown field %q: the fields are %s", name, strings.Join(known, ", "))
	}
	if _, twice := o[name]; twice {
		return fmt.Errorf("the field %q occurs twice", name)
	}
	o[name] = value
	return nil
}

// syntaxError converts an error from json.Unmarshal into a message for the client.
func syntaxError(body []byte, err error) error {
	var syntax *json.SyntaxError
	switch {
	case len(bytes.TrimSpace(body)) == 0:
		return errors.New("the body is empty")
	case errors.As(err, &syntax) && syntax.Offset < int64(len(body)):
		return fmt.Errorf("the body is not valid JSON: there is an error at byte %d", syntax.Offset)
	case body[0] == '{' || body[0] == '[' || body[0] == '"':
		return errors.New("the body is not valid JSON, or it is incomplete")
	}
	return errors.New("the body is not valid JSON")
}

// kindOf names the type of a JSON value.
func kindOf(value json.RawMessage) string {
	switch value[0] {
	case '{':
		return "an object"
	case '[':
		return "an array"
	case '"':
		return "a string"
	case 't', 'f':
		return "true or false"
	case 'n':
		return "null"
	}
	return "a number"
}

// has reports whether the object has the field. A null counts as missing.
func (o object) has(name string) bool {
	value, ok := o[name]
	return ok && kindOf(value) != "null"
}

// text returns a string field, or "" if it is missing.
func (o object) text(name string) (string, error) {
	if !o.has(name) {
		return "", nil
	}
	raw := o[name]
	if kind := kindOf(raw); kind != "a string" {
		return "", fmt.Errorf("%q must be a string, not %s", name, kind)
	}
	if loneSurrogate(raw) {
		return "", fmt.Errorf("%q holds half of a surrogate pair, which is not a character", name)
	}
	var s string
	err := json.Unmarshal(raw, &s)
	return s, err
}

// boolean returns a boolean field, or false if it is missing.
func (o object) boolean(name string) (bool, error) {
	if !o.has(name) {
		return false, nil
	}
	if kind := kindOf(o[name]); kind != "true or false" {
		return false, fmt.Errorf("%q must be true or false, not %s", name, kind)
	}
	return o[name][0] == 't', nil
}

// loneSurrogate reports whether a JSON string contains an unpaired surrogate such as \ud800, which
// encoding/json would silently replace.
func loneSurrogate(raw []byte) bool {
	open := false // the previous escape was a high surrogate
	for len(raw) > 0 {
		high, low, n := false, false, 1
		if raw[0] == '\\' {
			n = 2
			if raw[1] == 'u' { // valid JSON: four digits follow
				n = 6
				digits := strings.ToLower(string(raw[2:4]))
				high, low = digits >= "d8" && digits <= "db", digits >= "dc" && digits <= "df"
			}
		}
		if open != low {
			return true
		}
		open, raw = high, raw[n:]
	}
	return false
}

// value returns the "value" field: a string's bytes, base64-decoded if "encoding" says so, or the
// compact JSON of any other type.
func (o object) value() ([]byte, error) {
	raw, ok := o["value"]
	if !ok {
		return nil, errors.New(`the field "value" is missing: send {"value": …}`)
	}
	encoding, err := o.text("encoding")
	if err != nil {
		return nil, err
	}
	if kindOf(raw) != "a string" {
		if o.has("encoding") {
			return nil, errors.New(`"encoding" is allowed only if "value" is a string`)
		}
		var compact bytes.Buffer
		err := json.Compact(&compact, raw)
		return compact.Bytes(), err
	}
	text, err := o.text("value")
	switch {
	case err != nil:
		return nil, err
	case !o.has("encoding"):
		return []byte(text), nil
	case encoding != "base64":
		return nil, fmt.Errorf(`"encoding" must be "base64", not %q`, encoding)
	}
	value, err := base64.StdEncoding.DecodeString(text)
	if err != nil {
		return nil, errors.New(`"value" is not valid base64, although "encoding" says so`)
	}
	return value, nil
}

func writeJSON(w http.ResponseWriter, status int, v any) {
	writeBody(w, status, "application/json", jsonLine(v))
}

// jsonLine encodes v as JSON, followed by a newline.
func jsonLine(v any) []byte {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	_ = e.Encode(v) // cannot fail for our response types
	return b.Bytes()
}

// writeBody writes a complete response. It sets Content-Length, also for HEAD.
func writeBody(w http.ResponseWriter, status int, kind string, body []byte) {
	h := w.Header()
	h.Set("Content-Type", kind)
	h.Set("Content-Length", fmt.Sprint(len(body)))
	h.Set("X-Content-Type-Options", "nosniff")
	w.WriteHeader(status)
	_, _ = w.Write(body) // the client may be gone
}

func writeError(w http.ResponseWriter, status int, text string) {
	writeJSON(w, status, errorJSON{text})
}

type errorJSON struct {
	Error string `json:"error"`
}
