package httpapi

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/raftkv/raftkv/fsm/rdb/rdbfile"
	"github.com/raftkv/raftkv/server/backup"
)

// backup handles GET /backup. The RDB file is sent with chunked encoding, so a client detects a
// failure by the missing final chunk.
func (s *Server) backup(w http.ResponseWriter, r *http.Request) {
	o, err := backupOptions(r.URL.RawQuery)
	if err != nil {
		writeError(w, http.StatusBadRequest, err.Error())
		return
	}
	o.Users = s.Users.Permits(userOf(r), "ACL", "LIST") == nil
	b, err := s.Backups.Take(r.Context(), o)
	if err != nil {
		s.writeBackupError(w, err)
		return
	}
	defer b.Release()
	h := w.Header()
	h.Set("Content-Type", "application/octet-stream")
	h.Set("Content-Disposition", fmt.Sprintf(`attachment; filename="raftkv-%d.rdb"`, b.Index))
	h.Set("Cache-Control", "no-store")
	if b.Indexes == nil {
		h.Set("Backup-Index", strconv.FormatUint(b.Index, 10))
	}
	for group, index := range b.Indexes { // no single index is valid in every group's feed
		h.Set("Backup-Index-"+group, strconv.FormatUint(index, 10))
	}
	h.Set("Backup-Time", b.Time.Format(time.RFC3339Nano))
	h.Set("Backup-Keys", strconv.Itoa(b.Keys))
	if b.UsersWithheld {
		h.Set("Backup-Users", "withheld")
	}
	if b.Dropped != "" {
		h.Set("Backup-Dropped", strconv.QuoteToASCII(b.Dropped))
	}
	if b.Write(r.Context(), &download{w: w, timeout: 3 * s.Feeds.StreamTimeout()}, s.Logger.With("client", r.RemoteAddr, "user", userOf(r))) != nil {
		panic(http.ErrAbortHandler) // omit the final chunk
	}
}

func backupOptions(query string) (o backup.Options, err error) {
	values, err := url.ParseQuery(query)
	for name, given := range values {
		switch {
		case err != nil:
		case len(given) > 1:
			err = fmt.Errorf("%q is given twice", name)
		case name == "for":
			o.For, err = rdbfile.ParseTarget(strings.ReplaceAll(given[0], " ", "+")) // an unescaped + arrives as a space
		case name == "drop-field-expiry":
			if o.DropFieldExpiry, err = strconv.ParseBool(given[0]); err != nil {
				err = errors.New("drop-field-expiry must be true or false")
			}
		default:
			err = fmt.Errorf(`unknown parameter %q; valid parameters are "for" and "drop-field-expiry"`, name)
		}
	}
	return o, err
}

func (s *Server) writeBackupError(w http.ResponseWriter, err error) {
	switch {
	case errors.Is(err, rdbfile.ErrFieldExpiry):
		writeError(w, http.StatusConflict, err.Error()+"; with drop-field-expiry=true these fields stay for ever")
	case errors.Is(err, rdbfile.ErrModules):
		writeError(w, http.StatusConflict, err.Error())
	case errors.Is(err, backup.ErrBusy), errors.As(err, new(*backup.GroupsError)):
		unavailable(w, err.Error())
	case isMoved(err):
		unavailable(w, "this node answers no reads now; ask another one")
	default:
		s.fail(w, err)
	}
}

// A download writes a backup to a client, which must accept each progressBytes within timeout. A stalled client would
// otherwise make the backup keep old data in memory indefinitely. A download sets no read deadline, because an expired
// read deadline would cancel the request.
type download struct {
	w       http.ResponseWriter
	timeout time.Duration
	left    int // bytes until the deadline is extended
}

func (d *download) Write(b []byte) (int, error) {
	if d.left -= len(b); d.left < 0 {
		d.left = progressBytes
		_ = http.NewResponseController(d.w).SetWriteDeadline(time.Now().Add(d.timeout)) // supported by all our connections
	}
	return d.w.Write(b)
}
