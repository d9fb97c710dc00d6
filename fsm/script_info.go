package fsm

import (
	"bytes"
	"strconv"

	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/script"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

const errInfoSection resp.Error = "ERR scripts can read only the server section of INFO, because the others differ between nodes"

// infoCommand declares INFO for scripts, which use it to check the version. It reports only the
// fields that are the same on all replicas.
func infoCommand() command {
	c := connCommand("INFO", "[section [section ...]]", func(h *host, args [][]byte, w *resp.Writer) error {
		for _, section := range args[1:] {
			if !bytes.EqualFold(section, []byte("server")) {
				return errInfoSection
			}
		}
		w.Verbatim("txt", "# Server\r\nredis_version:"+script.Version+"\r\narch_bits:64\r\n"+
			"server_time_usec:"+strconv.FormatInt(h.now, 10)+"\r\n")
		return nil
	})
	c.From, c.Group, c.Categories = feature.ScriptAPI, spec.Server, spec.CatDangerous
	return c
}
