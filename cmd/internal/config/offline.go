package config

import (
	"cmp"
	"errors"
	"io"

	"github.com/alecthomas/kong"
)

// Check is the configuration of raftkv check.
type Check struct {
	DataDir string `group:"node" required:"" placeholder:"DIR" type:"plain" help:"Data directory of a stopped node."`
	Encryption
	Format string `group:"other" enum:"text,json" default:"text" help:"text or json."`
	Help   bool   `group:"other" short:"h" help:"Print this help."`
}

// Recover is the configuration of raftkv recover.
type Recover struct {
	DataDir        string   `group:"node" required:"" placeholder:"DIR" type:"plain" help:"Data directory of the stopped node that will continue alone."`
	Ask            []string `group:"addresses" placeholder:"ADDR" help:"Additional Raft addresses to probe for running members, besides those recorded in the data directory."`
	Foreign        []string `group:"addresses" placeholder:"ADDR" help:"Former member addresses that are now used by another service. Responses from them are ignored unless they come from a node."`
	Compare        []string `group:"node" placeholder:"DIR" help:"Data directories of the other survivors. Recovery is refused if any of them is more up to date."`
	Skip           []string `group:"node" placeholder:"INDEX" help:"Skip this log entry and keep all others. 57.2 skips only the second command of entry 57, and 57.2-9 a range of its commands."`
	Until          *uint64  `group:"node" placeholder:"INDEX" help:"Keep the log up to and including this entry. All later writes are lost."`
	RetryEntry     uint64   `group:"node" placeholder:"INDEX" help:"Retry a log entry that has crashed the node."`
	DropLostKeys   string   `group:"node" placeholder:"FILE" type:"plain" help:"If files with cold values are damaged or missing, continue without the keys that depend on them, and list those keys in this file, or with - on standard output."`
	DeleteOldFiles bool     `group:"node" help:"Recover nothing, but delete the before-recover directories that a recovery, promotion or failback has left. The node may be running."`
	Encryption
	TLSPaths
	ConfigFile string   `group:"other" name:"config" placeholder:"FILE" type:"plain" help:"The node's config file. The data directory, key file and certificates are read from it, or from the node's environment variables."`
	Yes        bool     `group:"other" help:"Do not ask for confirmation."`
	Accept     []string `group:"other" placeholder:"RISK" help:"Accept a risk that recover has named, such as weaker-access. --yes accepts none."`
	Help       bool     `group:"other" short:"h" help:"Print this help."`
}

// Log is the configuration of raftkv log.
type Log struct {
	DataDir string `group:"node" placeholder:"DIR" type:"plain" help:"Data directory of a stopped node."`
	Archive string `group:"backups" placeholder:"PLACE" type:"plain" help:"List the archive in this --backup-to location instead."`
	Cluster string `group:"backups" placeholder:"ID" type:"plain" help:"With --archive: the cluster or group, if there are several."`
	Encryption
	S3
	From    uint64 `group:"node" placeholder:"INDEX" help:"First entry to list."`
	To      uint64 `group:"node" placeholder:"INDEX" help:"Last entry to list."`
	Values  bool   `group:"other" help:"Print all arguments in full, including values and scripts, but no credentials of the cluster."`
	Secrets bool   `group:"other" help:"Like --values, and also print users with their password hashes, and the hashes of join tokens."`
	Help    bool   `group:"other" short:"h" help:"Print this help."`
}

// Migrate is the configuration of raftkv migrate.
type Migrate struct {
	DataDir  string `group:"node" required:"" placeholder:"DIR" type:"plain" help:"Data directory of a stopped node."`
	LogStore string `group:"node" required:"" placeholder:"KIND" help:"New log format: bolt or segments."`
	Encryption
	Help bool `group:"other" short:"h" help:"Print this help."`
}

const migrateDescription = "Converts the log of a stopped node to another format. If it is interrupted, run it again; " +
	"until it has finished, the node starts with the old format."

const checkDescription = "Verifies the data directory of a stopped node and reports its contents, without changing anything. " +
	"It needs little memory, however large the data is. " +
	"Exit status: 0 if the directory is intact, 1 if it is damaged (one line per problem), 2 for a usage error."

const logDescription = "Lists the log entries of a stopped node or an archive, one command per line: index, term, time, database, command and keys. " +
	"It does not apply or modify anything. See raftkv help poison."

const recoverDescription = "Recovers a cluster that has permanently lost its quorum, by making one survivor the only voter of a new cluster " +
	"with all of that node's data. With --skip or --until it removes a log entry that crashes every node: see raftkv help poison. " +
	"With --drop-lost-keys it saves the other keys of a node whose cold values are damaged: see raftkv help tiering.\n\n" +
	"First run raftkv check on all surviving data directories, and choose the one whose last entry has the highest (term, index). " +
	"This command checks whether the other members are still running; if they use TLS, it needs this node's certificate. " +
	"New nodes can join afterwards. Other nodes of the old cluster can never rejoin with their old data."

// ParseCheck parses the arguments of raftkv check. Its results are as for ParseInvocation.
func ParseCheck(args []string, out io.Writer) (c *Check, done bool, err error) {
	c = &Check{}
	done, err = parseSubcommand(c, subcommand{name: "raftkv check", description: checkDescription, out: out}, args)
	if err == nil && !done {
		err = c.inheritKeyFile()
	}
	return c, done, err
}

// ParseLog parses the arguments of raftkv log. Its results are as for ParseInvocation.
func ParseLog(args []string, out io.Writer) (l *Log, done bool, err error) {
	l = &Log{}
	done, err = parseSubcommand(l, subcommand{name: "raftkv log", description: logDescription, out: out}, args)
	switch {
	case err != nil || done:
	case (l.DataDir == "") == (l.Archive == ""):
		err = Usagef("specify either --data-dir or --archive")
	case l.Cluster != "" && l.Archive == "":
		err = Usagef("--cluster needs --archive")
	case l.To > 0 && l.From > l.To:
		err = Usagef("--from %d is after --to %d", l.From, l.To)
	default:
		err = cmp.Or(l.inheritKeyFile(), l.checkArgument("--archive", l.Archive, ""))
	}
	return l, done, err
}

// ParseRecover parses the arguments of raftkv recover, taking defaults from the node's environment
// and config file. Its results are as for ParseInvocation.
func ParseRecover(args, environ []string, out io.Writer) (r *Recover, done bool, err error) {
	settings, err := newNodeResolver(environ)
	if err != nil {
		return nil, false, err
	}
	r = &Recover{}
	done, err = parseSubcommand(r, subcommand{"raftkv recover", recoverDescription, out, settings}, args)
	if err == nil && !done {
		err = settings.withOrigin(cmp.Or(r.checkKeyVariable(settings.hasKeyVar), r.checkPairs(), r.checkCA()))
	}
	if err == nil && r.Until != nil && *r.Until == 0 {
		err = Usagef("--until must be at least 1")
	}
	if err == nil && r.DeleteOldFiles && (len(r.Skip) > 0 || len(r.Compare) > 0 || r.Until != nil || r.DropLostKeys != "") {
		err = Usagef("--delete-old-files recovers nothing and cannot be combined with --skip, --until, --compare or --drop-lost-keys")
	}
	return r, done, err
}

// ParseMigrate parses the arguments of raftkv migrate. Its results are as for ParseInvocation.
func ParseMigrate(args []string, out io.Writer) (m *Migrate, done bool, err error) {
	m = &Migrate{}
	done, err = parseSubcommand(m, subcommand{name: "raftkv migrate", description: migrateDescription, out: out}, args)
	if err == nil && !done {
		err = cmp.Or(m.inheritKeyFile(), checkLogStore(&m.LogStore), m.checkEncryptedLog(m.LogStore))
	}
	return m, done, err
}

// ParseFlags parses the arguments of a subcommand whose flags another package declares, as the
// struct that into points to. Its results are as for ParseInvocation.
func ParseFlags(into Declaration, args []string, out io.Writer) (done bool, err error) {
	name, description := into.Describe()
	if done, err = parseSubcommand(into, subcommand{name: "raftkv " + name, description: description, out: out}, args); err != nil || done {
		return done, err
	}
	return false, into.Check()
}

// A Declaration is a pointer to a struct with kong's tags that declares a subcommand's flags.
type Declaration interface {
	// Describe returns the subcommand's name and the text for --help.
	Describe() (name, description string)
	// Check returns a usage error if the parsed values are invalid.
	Check() error
}

// subcommand describes a subcommand to parseSubcommand.
type subcommand struct {
	name, description string
	out               io.Writer
	settings          *resolver // the node's environment and config file; nil if unused
}

func parseSubcommand(into any, o subcommand, args []string) (done bool, err error) {
	options := parserOptions(o.name, o.description, o.out)
	if o.settings != nil {
		options = append(options, kong.Resolvers(o.settings))
	}
	parser, err := kong.New(into, options...)
	if err != nil {
		return false, err
	}
	if err := rejectHostFlag(args, parser.Model.Flags); err != nil {
		return false, err
	}
	if done, err := printHelpOrVersion(parser, args, o.out); done || err != nil {
		return done, err
	}
	if args, err = normalizeArgs(args, parser.Model.Flags); err != nil {
		return false, err
	}
	ctx, err := parser.Parse(args)
	if err == nil {
		err = rejectEmpty(ctx)
	}
	var usage usageError
	switch {
	case err == nil:
	case o.settings != nil && errors.As(err, &usage): // an error in the config file
		return false, o.settings.withOrigin(usage)
	default:
		return false, Usagef("%s (see %s --help)", explainSubcommand(err.Error(), parser.Model.Flags), o.name)
	}
	return false, nil
}
