package cli

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/raftkv/raftkv/cluster/describe"
	"github.com/raftkv/raftkv/cluster/sys/atomicfile"
	"github.com/raftkv/raftkv/fsm"
)

// The terminal shows at most maxShownKeys lost keys, and maxShownKeyLen bytes of each name.
const maxShownKeys, maxShownKeyLen = 20, 200

// reportLostKeys writes all lost keys to the file at path, and prints the first of them. The file is durable before the
// recovery changes anything. With the path "-", it prints all keys instead.
func reportLostKeys(out io.Writer, path string, lost []fsm.LostKey) error {
	if len(lost) == 0 {
		return nil
	}
	if path == "-" {
		w := bufio.NewWriter(out)
		fmt.Fprintf(w, "- The new cluster will lack %s:\n", describe.Count(len(lost), "lost key"))
		for _, k := range lost {
			fmt.Fprintf(w, "    %s\n", describeLostKey(k))
		}
		return w.Flush()
	}
	if err := writeLostKeys(path, lost); err != nil {
		return fmt.Errorf("cannot list the lost keys: %w; nothing was changed", err)
	}
	fmt.Fprintf(out, "- The new cluster will lack %s, listed in %s:\n", describe.Count(len(lost), "lost key"), path)
	for _, k := range lost[:min(len(lost), maxShownKeys)] {
		if len(k.Key) > maxShownKeyLen {
			k.Key = k.Key[:maxShownKeyLen] + "..."
		}
		fmt.Fprintf(out, "    %s\n", describeLostKey(k))
	}
	if len(lost) > maxShownKeys {
		fmt.Fprintf(out, "    and %d more\n", len(lost)-maxShownKeys)
	}
	return nil
}

func writeLostKeys(path string, lost []fsm.LostKey) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	w := bufio.NewWriter(f)
	for _, k := range lost {
		fmt.Fprintln(w, describeLostKey(k))
	}
	return errors.Join(w.Flush(), f.Sync(), f.Close(), atomicfile.SyncDir(filepath.Dir(path)))
}

// describeLostKey returns a line such as: db 0 "user:1" damaged.
func describeLostKey(k fsm.LostKey) string {
	cause := "damaged"
	if k.Derived {
		cause = "derived"
	}
	if k.Hidden {
		cause += " other-group"
	}
	return fmt.Sprintf("db %d %s %s", k.DB, quoteKey(k.Key), cause)
}

// quoteKey returns a name in printable ASCII, in the form that redis-cli reads.
func quoteKey(key string) string {
	var b strings.Builder
	for _, c := range []byte(key) {
		switch {
		case c == '"' || c == '\\':
			b.Write([]byte{'\\', c})
		case c < ' ' || c > '~':
			fmt.Fprintf(&b, `\x%02x`, c)
		default:
			b.WriteByte(c)
		}
	}
	return `"` + b.String() + `"`
}
