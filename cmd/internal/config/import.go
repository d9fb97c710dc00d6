package config

import (
	"io"
	"strings"

	"github.com/raftkv/raftkv/fsm/entry"
)

// Import is the configuration of raftkv import.
type Import struct {
	Source string `arg:"" optional:"" type:"plain" help:"A running server (redis://USER:PASSWORD@HOST:PORT, rediss:// for TLS, or unix://PATH; any node of a Redis Cluster), an RDB file (- for standard input), or an AOF directory or file."`

	Flush        bool   `group:"import" help:"Delete the cluster's keys first. Without it, importing from a server or an AOF requires an empty cluster."`
	Replace      bool   `group:"import" help:"RDB only: overwrite existing keys. By default they are kept and counted."`
	KeepExisting bool   `group:"import" help:"RDB only: succeed although existing keys were kept."`
	DB           *int   `group:"import" name:"db" placeholder:"N" help:"RDB only: import only this database. --flush then empties only this database."`
	Prefix       string `group:"import" type:"plain" placeholder:"TEXT" help:"RDB only: import only keys with this prefix. --flush then deletes only those keys."`
	DryRun       bool   `group:"import" help:"Files only: list anything that cannot be imported, without changing anything. With --node, also check that it fits."`
	Force        bool   `group:"import" help:"Files only: do not check that the data fits. Keys may be evicted, or the import may fail halfway."`
	Encryption

	Check          bool `group:"live" help:"Report which of the server's commands, settings and data would behave differently in RaftKV, without changing anything. Needs no cluster."`
	CutOver        bool `group:"live" help:"Finish the import: catch up, permanently block writes on the source, and open the cluster for writes. Takes over from a running import."`
	AllowLoss      bool `group:"live" help:"Cut over even if keys or commands were skipped, or differences remain."`
	WritersStopped bool `group:"live" help:"With --cut-over by SCAN: you have stopped all writers of a source that refuses CONFIG SET, where writes cannot be blocked."`
	RollBack       bool `group:"live" help:"Undo a cut-over on the source, also in its configuration file, so that it accepts writes again. Needs no cluster, and copies nothing back."`
	Scan           bool `group:"live" help:"Copy with SCAN and DUMP, as for a server that refuses PSYNC."`
	Abort          bool `group:"live" help:"Abort an unfinished import; takes no source. The cluster keeps the keys imported so far and accepts writes again."`

	Remote
	SourceCACert string `group:"addresses" name:"source-cacert" placeholder:"FILE" type:"plain" help:"Like --cacert, for the source. The source's password can also be set in SOURCE_REDISCLI_AUTH."`
	SourceCert   string `group:"addresses" placeholder:"FILE" type:"plain" help:"Like --cert, for the source."`
	SourceKey    string `group:"addresses" placeholder:"FILE" type:"plain" help:"Like --key, for the source."`
	Help         bool   `group:"other" short:"h" help:"Print this help."`
}

const importDescription = "Imports data into a running cluster from Redis 2.8 to 8 or Valkey 7.2 to 9. " +
	"A running server is replicated until you stop the import or cut over; rerunning the command resumes it. " +
	"Meanwhile the cluster serves reads and refuses writes. See raftkv help import.\n\n" +
	"Exit status: 0 if everything was imported, 1 if not, 2 for a usage error."

// Live reports whether the source is a running server.
func (c *Import) Live() bool { return strings.Contains(c.Source, "://") }

// SourceTLS returns the TLS files for connecting to the source.
func (c *Import) SourceTLS() ClientTLS {
	return ClientTLS{CACert: c.SourceCACert, Cert: c.SourceCert, Key: c.SourceKey}
}

// ParseImport parses the arguments of raftkv import. Its results are as for ParseInvocation.
func ParseImport(args []string, out io.Writer) (c *Import, done bool, err error) {
	c = &Import{}
	if done, err = parseSubcommand(c, subcommand{name: "raftkv import", description: importDescription, out: out}, args); err != nil || done {
		return c, done, err
	}
	forFiles := c.Replace || c.KeepExisting || c.DB != nil || c.Prefix != "" || c.DryRun
	forServers := c.Check || c.CutOver || c.AllowLoss || c.WritersStopped || c.RollBack || c.Scan || c.SourceTLS() != ClientTLS{}
	switch {
	case c.Abort && (c.Source != "" || c.Flush || forFiles || forServers):
		err = Usagef("--abort takes no source or import flags: it aborts any unfinished import on --node")
	case c.Force && (c.Abort || c.Live()):
		err = Usagef("--force works only with files")
	case c.KeepExisting && (c.Live() || c.Replace || c.Flush):
		err = Usagef("--keep-existing is for RDB files, and cannot be combined with --replace or --flush")
	case c.Abort:
	case c.Source == "":
		err = Usagef("the source is missing: specify redis://HOST:PORT, an RDB file or an AOF directory")
	case (c.Live() || c.Abort) && c.EncryptionKeyFile != "":
		err = Usagef("--encryption-key-file is for encrypted files")
	case c.Live() && c.DryRun:
		err = Usagef("--dry-run is for files: use --check for a running server")
	case c.Live() && forFiles:
		err = Usagef("--replace, --db and --prefix are for RDB files: a running server is always copied in full")
	case !c.Live() && forServers:
		err = Usagef("--check, --cut-over, --allow-loss, --scan, --writers-stopped, --roll-back and the source's certificates are for a running server: use redis://HOST:PORT, or --dry-run to check a file")
	case c.Check && (c.CutOver || c.AllowLoss || c.Scan || c.Flush):
		err = Usagef("--check changes nothing and cannot be combined with --cut-over, --allow-loss, --scan or --flush")
	case c.RollBack && (c.Check || c.CutOver || c.Scan || c.Flush):
		err = Usagef("--roll-back copies nothing and cannot be combined with --check, --cut-over, --scan or --flush")
	case c.WritersStopped && !c.CutOver:
		err = Usagef("--writers-stopped requires --cut-over")
	case c.AllowLoss && !c.CutOver:
		err = Usagef("--allow-loss requires --cut-over")
	case c.DB != nil && (*c.DB < 0 || *c.DB >= entry.MaxDatabases):
		err = Usagef("--db must be between 0 and %d, not %d", entry.MaxDatabases-1, *c.DB)
	}
	if err == nil && !c.Abort && !c.Live() {
		err = c.inheritKeyFileOf(c.ConfigFile)
	}
	return c, false, err
}
