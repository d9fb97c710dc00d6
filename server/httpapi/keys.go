package httpapi

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"mime"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
)

// key handles /key/{key}. key is percent-decoded but not otherwise normalized.
func (s *Server) key(w http.ResponseWriter, r *http.Request, key string) {
	if rejectQuery(w, r, "write a question mark in a key as %3F") || rejectConditions(w, r) || rejectIdempotencyKey(w, r) {
		return
	}
	switch r.Method {
	case http.MethodGet, http.MethodHead:
		s.getKey(w, r, key)
	case http.MethodPut:
		s.putKey(w, r, key)
	case http.MethodDelete:
		s.deleteKey(w, r, key)
	default:
		rejectMethod(w, r, http.MethodGet, http.MethodHead, http.MethodPut, http.MethodDelete)
	}
}

// rejectConditions rejects conditional and partial writes, and reports whether it did. Ignoring
// their headers could destroy data.
func rejectConditions(w http.ResponseWriter, r *http.Request) bool {
	if r.Method != http.MethodPut && r.Method != http.MethodDelete {
		return false
	}
	for _, name := range []string{"If-Match", "If-None-Match", "If-Modified-Since", "If-Unmodified-Since", "Content-Range"} {
		if r.Header.Get(name) != "" {
			writeError(w, http.StatusNotImplemented, name+" is not supported, and nothing was done; use Redis's commands SET NX, SETRANGE, WATCH and EXEC for this")
			return true
		}
	}
	return false
}

// keyName is a key in a response: plain if it is valid UTF-8, base64 otherwise.
type keyName struct {
	Key         string `json:"key"`
	KeyEncoding string `json:"key_encoding,omitempty"`
}

func encodeKey(key string) keyName {
	if utf8.ValidString(key) {
		return keyName{Key: key}
	}
	return keyName{Key: base64.StdEncoding.EncodeToString([]byte(key)), KeyEncoding: "base64"}
}

func (s *Server) getKey(w http.ResponseWriter, r *http.Request, key string) {
	if _, ok := levelOf(r); !ok {
		writeError(w, http.StatusBadRequest, errLevelText)
		return
	}
	reply, ok := s.do(w, r, key, []byte("GET"), []byte(key))
	if !ok {
		return
	}
	if reply.IsNull() {
		writeJSON(w, http.StatusNotFound, struct {
			Error string `json:"error"`
			keyName
		}{"no such key", encodeKey(key)})
		return
	}
	if acceptsRaw(r) {
		writeBody(w, http.StatusOK, octetStream, reply.Str)
		return
	}
	if len(reply.Str) > longValue {
		writeLong(w, encodeKey(key), reply.Str)
		return
	}
	out := struct {
		keyName
		Value    string `json:"value"`
		Encoding string `json:"encoding,omitempty"`
	}{keyName: encodeKey(key)}
	if utf8.Valid(reply.Str) {
		out.Value = string(reply.Str)
	} else {
		out.Value, out.Encoding = base64.StdEncoding.EncodeToString(reply.Str), "base64"
	}
	writeJSON(w, http.StatusOK, out)
}

func (s *Server) putKey(w http.ResponseWriter, r *http.Request, key string) {
	value, ok := s.readValue(w, r, key)
	if !ok {
		return
	}
	if _, ok := s.do(w, r, key, []byte("SET"), []byte(key), value); ok {
		writeJSON(w, http.StatusOK, encodeKey(key))
	}
}

func (s *Server) deleteKey(w http.ResponseWriter, r *http.Request, key string) {
	reply, ok := s.do(w, r, key, []byte("DEL"), []byte(key))
	if !ok {
		return
	}
	writeJSON(w, http.StatusOK, struct {
		keyName
		Deleted bool `json:"deleted"`
	}{encodeKey(key), reply.Int != 0})
}

// do runs a command. On an error or redirect it writes the response and returns false.
func (s *Server) do(w http.ResponseWriter, r *http.Request, key string, args ...[]byte) (reply resp.Value, ok bool) {
	ctx, cancel := context.WithTimeout(r.Context(), commandTimeout)
	defer cancel()
	// Try twice: this node may become leader just after rejecting the command.
	for range 2 {
		reply, err := s.execute(ctx, w, r, args)
		if err == nil {
			err = reply.Err()
		}
		if reply.Elems != nil { // GET, SET and DEL never return arrays
			err = fmt.Errorf("reply of an unexpected kind: %q", reply.Kind)
		}
		if err == nil {
			return reply, true
		}
		if isCommandTooLarge(err) { // the limit was lowered concurrently
			tooLarge(w, s.MaxValue(len(key)))
			return resp.Value{}, false
		}
		if moved, ok := errors.AsType[*api.MovedError](err); ok {
			s.redirect(w, system.Member{ID: moved.Leader.ID, HTTP: moved.Leader.HTTP}, key, moved.Error())
			return resp.Value{}, false
		}
		if !isMoved(err) {
			s.fail(w, err)
			return resp.Value{}, false
		}
		if m, self, known := s.Cluster.Leader(); known && !self {
			s.redirect(w, m, key, "this node is not the leader")
			return resp.Value{}, false
		}
	}
	unavailable(w, "the leader is changing; try again")
	return resp.Value{}, false
}

// acceptsRaw reports whether the client prefers raw bytes to JSON. Ties go to the type listed
// first.
func acceptsRaw(r *http.Request) bool {
	best, raw := 0.0, false
	for _, header := range r.Header.Values("Accept") {
		for _, part := range strings.Split(header, ",") {
			kind, params, err := mime.ParseMediaType(part)
			if err != nil || kind != octetStream && kind != "application/json" {
				continue
			}
			q, err := strconv.ParseFloat(params["q"], 64)
			if err != nil {
				q = 1
			}
			if q > best {
				best, raw = q, kind == octetStream
			}
		}
	}
	return raw
}

// keyPath returns the URL path of a key. It also escapes "." and "..", which clients would
// normalize away.
func keyPath(key string) string {
	if key == "." || key == ".." {
		return "/key/" + strings.Repeat("%2E", len(key))
	}
	return "/key/" + url.PathEscape(key)
}
