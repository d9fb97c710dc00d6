package config

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/alecthomas/kong"

	"github.com/raftkv/raftkv/cluster/keyring"
	"github.com/raftkv/raftkv/fsm/entry"
)

// Backups holds a node's settings for scheduled backups.
type Backups struct {
	BackupTo      string        `group:"backups" placeholder:"PLACE" type:"plain" help:"Directory or s3://BUCKET/PATH for scheduled backups and the archive of changes. If all nodes have the same location, only one of them writes each file."`
	BackupEvery   time.Duration `group:"backups" default:"1h" help:"Interval between scheduled backups, aligned to the clock: 1h runs on the hour, 24h at midnight UTC."`
	BackupKeep    int           `group:"backups" default:"24" help:"Number of scheduled backups to keep; 0 keeps all."`
	BackupKeepFor Age           `group:"backups" default:"24h" placeholder:"DURATION" help:"How far back point-in-time recovery reaches, such as 36h or 7d. 0 keeps everything. If the data suddenly shrinks, as after a FLUSHALL, the earlier backups are also kept for this long."`
	BackupArchive string        `group:"backups" default:"yes" enum:"yes,no" help:"Archive every change to --backup-to, for point-in-time recovery: yes or no."`

	BackupArchiveEvery time.Duration `group:"backups" default:"1s" help:"Interval at which changes are archived, from 1s to 10s. A longer interval needs fewer S3 requests, but the archive lacks more of the last writes if the whole cluster is lost."`
	S3
}

// Age is a duration that is not negative and may start with a number of days, as in 7d or 1d12h.
type Age time.Duration

// String returns a in a form that UnmarshalText accepts.
func (a Age) String() string { return time.Duration(a).String() }

// UnmarshalText implements encoding.TextUnmarshaler.
func (a *Age) UnmarshalText(text []byte) error {
	days, rest, hasDays := strings.Cut(string(text), "d")
	if !hasDays {
		days, rest = "0", days
	} else if rest == "" {
		rest = "0"
	}
	n, daysErr := strconv.ParseUint(days, 10, 16)
	d, err := time.ParseDuration(rest)
	total := d + time.Duration(n)*24*time.Hour
	if daysErr != nil || err != nil || d < 0 || total < 0 {
		return fmt.Errorf("%q is not a duration such as 90m, 36h or 7d", text)
	}
	*a = Age(total)
	return nil
}

// S3 holds the settings for s3:// locations.
type S3 struct {
	S3Endpoint            string `group:"backups" name:"s3-endpoint" placeholder:"URL" help:"S3 endpoint, as https://HOST[:PORT] (default: AWS_ENDPOINT_URL)."`
	S3Credentials         string `group:"backups" name:"s3-credentials" placeholder:"SOURCE" help:"Source of S3 credentials: static (the default) for AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY or the AWS credentials file, web-identity, container (ECS, EKS Pod Identity) or instance (EC2). No other source is tried."`
	S3CredentialsEndpoint string `group:"backups" name:"s3-credentials-endpoint" placeholder:"URL" help:"Address of STS, the container agent or the instance metadata service (default: that source's AWS variable). See raftkv help backup."`
}

// mistypedURL matches the start of a path that was probably meant as a URL, such as s3:/bucket, s3:bucket or s3//bucket.
var mistypedURL = regexp.MustCompile(`(?i)^\s*(s3[an]?(:|;?//)|[a-z][a-z0-9+.-]*:[/\\]|arn:aws)`)

// checkLocation rejects URL schemes other than s3://, mistyped URLs, and S3 settings that would be ignored.
func (s *S3) checkLocation(what, location string) error {
	switch scheme, _, isURL := strings.Cut(location, "://"); {
	case isURL && scheme != "s3":
		return Usagef("%s must be a path or s3://BUCKET/PATH, not %.20s://", what, scheme)
	case !isURL && mistypedURL.MatchString(location):
		return Usagef("%s starts with %.20q, like a mistyped URL: write s3://BUCKET/PATH, or start a local path with ./", what, mistypedURL.FindString(location))
	case !isURL && s.S3Endpoint != "":
		return Usagef("--s3-endpoint is only used if %s is s3://BUCKET/PATH", what)
	case !isURL && s.S3Credentials != "":
		return Usagef("--s3-credentials is only used if %s is s3://BUCKET/PATH", what)
	}
	switch s.S3Credentials = strings.ToLower(s.S3Credentials); s.S3Credentials {
	case "web-identity", "container", "instance":
	case "", "static":
		if s.S3CredentialsEndpoint != "" {
			return Usagef("--s3-credentials-endpoint needs --s3-credentials web-identity, container or instance")
		}
	default:
		return Usagef("--s3-credentials must be static, web-identity, container or instance, not %.20q", s.S3Credentials)
	}
	return nil
}

// checkArgument is checkLocation for a subcommand. It first fills in S3 settings from the node's variables and
// config file, so that the subcommand works on the node's machine. configFile may be empty.
func (s *S3) checkArgument(what, location, configFile string) error {
	if !strings.HasPrefix(location, "s3://") {
		return s.checkLocation(what, location)
	}
	variable := func(setting string) string { return strings.TrimSpace(os.Getenv(envName(setting))) }
	s.inheritCredentials(variable("s3-credentials"), variable("s3-credentials-endpoint"))
	// A command that has its own endpoint may be meant for another server than the node's.
	if cmp.Or(s.S3Endpoint, os.Getenv("AWS_ENDPOINT_URL_S3"), os.Getenv("AWS_ENDPOINT_URL")) == "" {
		node, err := peekSettings(configFile)
		if err != nil {
			return err
		}
		s.S3Endpoint = cmp.Or(variable("s3-endpoint"), node.S3Endpoint)
		s.inheritCredentials(node.S3Credentials, node.S3CredentialsEndpoint)
	}
	return s.checkLocation(what, location)
}

// inheritCredentials sets the source of credentials and its endpoint, unless s already has a source.
func (s *S3) inheritCredentials(source, endpoint string) {
	if s.S3Credentials == "" {
		s.S3Credentials, s.S3CredentialsEndpoint = source, cmp.Or(s.S3CredentialsEndpoint, endpoint)
	}
}

func (b *Backups) checkBackups(ctx *kong.Context) error {
	switch {
	case b.BackupTo == "" && (isSet(ctx, "backup-every") || isSet(ctx, "backup-keep")):
		return Usagef("--backup-every and --backup-keep need --backup-to")
	case b.BackupTo == "" && isSet(ctx, "backup-keep-for"):
		return Usagef("--backup-keep-for needs --backup-to")
	case b.BackupEvery < time.Second || b.BackupEvery%time.Second != 0:
		return Usagef("--backup-every must be a whole number of seconds and at least 1s, not %s", b.BackupEvery)
	case b.BackupArchiveEvery < time.Second || b.BackupArchiveEvery > 10*time.Second:
		return Usagef("--backup-archive-every must be between 1s and 10s, not %s", b.BackupArchiveEvery)
	case b.BackupKeep < 0:
		return Usagef("--backup-keep must be 0 (all) or more, not %d", b.BackupKeep)
	}
	return b.checkLocation("--backup-to", b.BackupTo)
}

// Backup is the configuration of raftkv backup.
type Backup struct {
	File string `arg:"" type:"plain" help:"The file to write, s3://BUCKET/NAME, or - for standard output."`
	Remote
	DataDir         string `group:"node" placeholder:"DIR" type:"plain" help:"Read the data directory of a stopped node instead, without changing it or contacting any node. In a sharded cluster, the file has only that node's group."`
	For             string `group:"backups" placeholder:"TARGET" help:"Server that must be able to load the file, such as redis-7.0, redis-8, valkey-8 or valkey-9, with +json, +bloom, +search or +timeseries if it has loaded these modules, or +no-indexes for a Redis 8 without the search module (default: the oldest Redis that can hold the data)."`
	DropFieldExpiry bool   `group:"backups" help:"Drop hash field TTLs instead of failing if the target does not support them. Those fields then never expire."`
	Encryption
	Plaintext bool `group:"backups" help:"Write an unencrypted file although the node encrypts its own."`
	S3
	Help bool `group:"other" short:"h" help:"Print this help."`
}

const backupDescription = "Writes a running cluster's data to an RDB file that includes every write acknowledged before the backup started. " +
	"The file is verified as it is written, and replaces an existing file only once it is complete. See raftkv help backup."

// ParseBackup parses the arguments of raftkv backup. Its results are as for ParseInvocation.
func ParseBackup(args []string, out io.Writer) (b *Backup, done bool, err error) {
	b = &Backup{}
	done, err = parseSubcommand(b, subcommand{name: "raftkv backup", description: backupDescription, out: out}, args)
	switch {
	case err != nil || done:
	case b.DataDir != "" && b.Node != "":
		err = Usagef("specify either --node or --data-dir")
	case b.Plaintext && b.EncryptionKeyFile != "" && b.DataDir == "": // a data directory needs its key in any case
		err = Usagef("--plaintext cannot be combined with --encryption-key-file")
	case b.DropFieldExpiry && b.For == "":
		err = Usagef("--drop-field-expiry needs --for: without a target, the file includes field TTLs")
	default:
		err = b.checkFile(b.File, b.ConfigFile)
	}
	if err == nil && !done && (!b.Plaintext || b.DataDir != "") {
		err = cmp.Or(b.inheritKeyFileOf(b.ConfigFile), b.checkNotKeyFile(b.File))
	}
	return b, done, err
}

func (s *S3) checkFile(file, configFile string) error {
	if file == "" {
		return Usagef("the file name is empty")
	}
	return s.checkArgument("the file", file, configFile)
}

// Restore is the configuration of raftkv restore.
type Restore struct {
	File     string `arg:"" type:"plain" help:"The RDB file, the directory given to --backup-to, either as s3://BUCKET/PATH, or - for standard input."`
	NodeID   string `group:"node" placeholder:"ID" help:"Restore into a new cluster whose first node has this ID."`
	DataDir  string `group:"node" placeholder:"DIR" type:"plain" help:"Data directory of the new node. It must be empty (default: ./data/NODE-ID)."`
	LogStore string `group:"node" placeholder:"KIND" help:"Log format of the new node: segments (the default) or bolt. It must match the node's --log-store."`
	Node     string `group:"addresses" placeholder:"URL" type:"plain" help:"Restore into a running cluster through this node: HOST:PORT, redis://USER:PASSWORD@HOST:PORT, or rediss:// for TLS. The password can also be set in REDISCLI_AUTH."`
	Encryption
	// Keys holds the content of EncryptionKeyFile, once the caller has loaded it.
	Keys *keyring.Keyring `kong:"-"`
	ClientTLS
	ConfigFile string `group:"addresses" name:"config" placeholder:"FILE" type:"plain" help:"With --node or --list: a node's YAML file or redis.conf, which supplies the password, certificates, key file and S3 settings. It never selects the destination."`

	Until        *string  `group:"backups" placeholder:"TIME|INDEX" help:"Restore a directory's archive up to this log index, or to just before this time, such as '2026-03-01 14:05:30', 14:05Z or '10m ago' (default: its latest state). If the entry at the index has a destructive command, such as FLUSHALL, the restore stops just before that command."`
	List         bool     `group:"backups" help:"Verify the archive's files, list its restorable ranges and destructive commands, and exit."`
	Quick        bool     `group:"backups" help:"With --list: go by the names of the files, without verifying them."`
	Cluster      string   `group:"backups" placeholder:"ID" type:"plain" help:"Cluster or history to restore if the archive does not decide: its ID, or the start of it. For a time before it began, its ancestor is used."`
	Flush        bool     `group:"backups" help:"With --node: remove the cluster's keys and functions first."`
	Replace      bool     `group:"backups" help:"With --node: overwrite existing keys. By default they are kept and counted."`
	KeepExisting bool     `group:"backups" help:"With --node: succeed although existing keys were kept."`
	DB           *int     `group:"backups" name:"db" placeholder:"N" help:"Restore only this database. --flush then empties only this database."`
	Prefix       string   `group:"backups" type:"plain" placeholder:"TEXT" help:"Restore only keys with this prefix. --flush then deletes only those keys."`
	NoKeys       bool     `group:"backups" help:"With --node-id: restore everything but the keys. For data that needs several groups: add them, and then restore the keys with --node."`
	DryRun       bool     `group:"backups" help:"Verify the file and list anything that cannot be restored, without changing anything. With a destination, it also makes the checks of a real restore."`
	AllowLoss    bool     `group:"backups" help:"With --node-id: create the cluster even if some data cannot be restored, such as vector sets or users missing from the backup. It implies --force and every --accept."`
	Force        bool     `group:"backups" help:"Do not check that the data fits. Keys may be evicted, or the restore may fail halfway."`
	Accept       []string `group:"backups" placeholder:"RISK" enum:"weaker-access,archive-end" help:"Proceed despite a risk: weaker-access if the new cluster admits more clients than the old one, or archive-end if the archive ends before --until."`
	S3
	Help bool `group:"other" short:"h" help:"Print this help."`
}

const restoreDescription = "Restores a backup, any RDB file from Redis or Valkey, or any moment in the archive that --backup-to keeps. With --node-id it creates the data directory of a new cluster's first node, " +
	"including users and settings. With --node it writes keys and functions into a running cluster. See raftkv help backup."

// ParseRestore parses the arguments of raftkv restore. Its results are as for ParseInvocation.
func ParseRestore(args []string, out io.Writer) (r *Restore, done bool, err error) {
	r = &Restore{}
	done, err = parseSubcommand(r, subcommand{name: "raftkv restore", description: restoreDescription, out: out}, args)
	if err == nil && !done {
		err = cmp.Or(r.inheritKeyFileOf(r.ConfigFile), r.checkFile(r.File, r.ConfigFile), r.check())
	}
	return r, done, err
}

// Accepts reports whether the operator has accepted a risk that --accept can name.
func (r *Restore) Accepts(risk string) bool { return r.AllowLoss || slices.Contains(r.Accept, risk) }

// NeedsArchive reports whether a flag was given that applies only to an archive.
func (r *Restore) NeedsArchive() bool { return r.Until != nil || r.List || r.Cluster != "" }

func (r *Restore) check() error {
	switch {
	case r.List && !reflect.DeepEqual(*r, Restore{File: r.File, List: true, Quick: r.Quick, Cluster: r.Cluster, S3: r.S3, Encryption: r.Encryption, Accept: r.Accept, ConfigFile: r.ConfigFile}):
		return Usagef("--list restores nothing, so it can be combined only with --quick, --cluster, --config, --encryption-key-file and the S3 flags")
	case r.List:
		return checkConfigFile(r.ConfigFile)
	case r.Quick:
		return Usagef("--quick needs --list")
	case r.Node != "" && (r.NodeID != "" || r.DataDir != "" || r.LogStore != ""):
		return Usagef("--node (for a running cluster) cannot be combined with --node-id, --data-dir or --log-store (for a new cluster)")
	case r.DB != nil && (*r.DB < 0 || *r.DB >= entry.MaxDatabases):
		return Usagef("--db must be between 0 and %d, not %d", entry.MaxDatabases-1, *r.DB)
	case r.NoKeys && (r.NodeID == "" || r.DB != nil || r.Prefix != ""):
		return Usagef("--no-keys needs --node-id, and cannot be combined with --db or --prefix")
	case r.AllowLoss && r.NodeID == "":
		return Usagef("--allow-loss needs --node-id: a restore into a running cluster always skips unsupported data")
	case r.KeepExisting && (r.Node == "" || r.Replace || r.Flush):
		return Usagef("--keep-existing needs --node, and cannot be combined with --replace or --flush")
	case r.Node != "":
		return nil
	case r.ConfigFile != "":
		return Usagef("--config needs --node or --list: it supplies credentials, but never selects the cluster to overwrite")
	case r.Flush || r.Replace:
		return Usagef("--flush and --replace need --node: they apply to the keys of a running cluster")
	case r.DryRun && r.NodeID == "":
		return nil
	case r.NodeID == "":
		return Usagef("no destination: use --node-id ID --data-dir DIR for a new cluster, or --node HOST:PORT for a running one")
	case r.ClientTLS != ClientTLS{}:
		return Usagef("--cacert, --cert and --key need --node")
	}
	if err := CheckNodeID(r.NodeID); err != nil {
		return Usagef("--node-id: %v", err)
	}
	r.DataDir = cmp.Or(r.DataDir, defaultDataDir(r.NodeID))
	return cmp.Or(checkLogStore(&r.LogStore), r.checkEncryptedLog(r.LogStore))
}

// Verify is the configuration of raftkv verify.
type Verify struct {
	File    string `arg:"" type:"plain" help:"The directory given to --backup-to, or one backup, either also as s3://BUCKET/PATH."`
	Cluster string `group:"backups" placeholder:"ID" type:"plain" help:"Cluster to verify if the archive holds several: its ID, or the start of it."`
	MaxAge  Age    `group:"backups" default:"5m" placeholder:"DURATION" help:"Fail if the nodes have not updated the archive for this long. Use 0 for a stopped cluster."`

	ConfigFile string `group:"backups" name:"config" placeholder:"FILE" type:"plain" help:"A node's YAML file or redis.conf, which supplies the key file and the S3 settings."`
	Encryption
	S3
	Help bool `group:"other" short:"h" help:"Print this help."`
}

const verifyDescription = "Reads every file of the archive, and restores its latest state and the newest scheduled backup as a trial. It changes nothing. " +
	"Values that do not fit into memory go to scratch files in TMPDIR. Exit status: 0 if everything can be restored, 1 if not, 2 for a usage error. See raftkv help backup."

// ParseVerify parses the arguments of raftkv verify. Its results are as for ParseInvocation.
func ParseVerify(args []string, out io.Writer) (v *Verify, done bool, err error) {
	v = &Verify{}
	if done, err = parseSubcommand(v, subcommand{name: "raftkv verify", description: verifyDescription, out: out}, args); err == nil && !done {
		err = cmp.Or(checkConfigFile(v.ConfigFile), v.inheritKeyFileOf(v.ConfigFile), v.checkFile(v.File, v.ConfigFile))
	}
	return v, done, err
}
