package config

import (
	"io"
	"strings"
)

// Import is the configuration of raftkv import.
type Import struct {
	Source string `arg:"" optional:"" type:"plain" help:"A running server (redis://USER:PASSWORD@HOST:PORT, rediss:// for TLS, unix://PATH; of a Redis Cluster any node), an RDB file (- reads one from standard input), or an AOF directory or file."`

	Flush   bool   `group:"import" help:"Remove the cluster's keys first. A server or an AOF is only imported into an empty cluster without it."`
	Replace bool   `group:"import" help:"Of an RDB file: replace keys that exist. Otherwise they are kept, and counted."`
	DB      *int   `group:"import" name:"db" placeholder:"N" help:"Of an RDB file: take only this database. --flush then empties only this one."`
	Prefix  string `group:"import" type:"plain" placeholder:"TEXT" help:"Of an RDB file: take only keys that begin with this. --flush then removes only those."`
	DryRun  bool   `group:"import" help:"Of a file: change nothing, and name all that could not be taken. It needs no cluster."`

	Check     bool `group:"live" help:"Change nothing: say what of the server's commands, settings and data would differ here. It needs no cluster."`
	CutOver   bool `group:"live" help:"Finish: catch up, make the server refuse writes for good, and let the cluster take them. It takes over from an import that runs."`
	AllowLoss bool `group:"live" help:"Cut over even if keys or commands were left out."`
	Scan      bool `group:"live" help:"Copy by SCAN and DUMP, as from a server that refuses PSYNC."`
	Abort     bool `group:"live" help:"Without a source: give up an unfinished import. The cluster keeps what has come, and takes writes again."`

	Remote
	SourceCACert string `group:"addresses" name:"source-cacert" placeholder:"FILE" type:"plain" help:"As --cacert, for the source. Its password may also be in SOURCE_REDISCLI_AUTH."`
	SourceCert   string `group:"addresses" placeholder:"FILE" type:"plain" help:"As --cert, for the source."`
	SourceKey    string `group:"addresses" placeholder:"FILE" type:"plain" help:"As --key, for the source."`
	Help         bool   `group:"other" short:"h" help:"Print this help."`
}

const importDescription = "Moves data into a running cluster, from Redis 2.8 to 8 and Valkey 7.2 to 9. " +
	"Of a running server it becomes a replica, until it is stopped or cuts over; run again, it goes on where it was. " +
	"Until then the cluster answers reads and refuses writes. raftkv help moving has the steps.\n\n" +
	"Exit status: 0 if all was taken, 1 if not, 2 if the command line is wrong."

// Live reports whether the source is a running server.
func (c *Import) Live() bool { return strings.Contains(c.Source, "://") }

// SourceTLS returns the TLS files for connecting to the source.
func (c *Import) SourceTLS() ClientTLS { return ClientTLS{c.SourceCACert, c.SourceCert, c.SourceKey} }

// ParseImport parses the arguments of raftkv import. Its results are as for Parse.
func ParseImport(args []string, out io.Writer) (c *Import, done bool, err error) {
	c = &Import{}
	if done, err = parseSubcommand(c, subcommand{name: "raftkv import", description: importDescription, out: out}, args); err != nil || done {
		return c, done, err
	}
	forFiles := c.Replace || c.DB != nil || c.Prefix != "" || c.DryRun
	forServers := c.Check || c.CutOver || c.AllowLoss || c.Scan || c.SourceTLS() != ClientTLS{}
	switch {
	case c.Abort && (c.Source != "" || c.Flush || forFiles || forServers):
		err = Usagef("--abort needs only --node: it gives up whatever import there is")
	case c.Abort:
	case c.Source == "":
		err = Usagef("the source is missing: write raftkv import redis://HOST:PORT, or name an RDB file or an AOF directory")
	case c.Live() && c.DryRun:
		err = Usagef("--dry-run is for files: look at a running server with --check")
	case c.Live() && forFiles:
		err = Usagef("--replace, --db and --prefix are for RDB files: a running server is copied whole")
	case !c.Live() && forServers:
		err = Usagef("--check, --cut-over, --allow-loss, --scan and the source's certificates are for a running server: write redis://HOST:PORT, or look at a file with --dry-run")
	case c.Check && (c.CutOver || c.AllowLoss || c.Scan || c.Flush):
		err = Usagef("--check changes nothing, so it goes with none of --cut-over, --allow-loss, --scan and --flush")
	case c.AllowLoss && !c.CutOver:
		err = Usagef("--allow-loss is for --cut-over")
	case c.DB != nil && (*c.DB < 0 || *c.DB > 15):
		err = Usagef("--db must be between 0 and 15, not %d", *c.DB)
	}
	return c, false, err
}
