package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/raftkv/raftkv/cluster/keyring"
	"github.com/raftkv/raftkv/cmd/internal/client"
	"github.com/raftkv/raftkv/cmd/internal/config"
	"github.com/raftkv/raftkv/cmd/internal/progress"
	"github.com/raftkv/raftkv/fsm/rdb/rdbfile"
	"github.com/raftkv/raftkv/server/backup"
	"github.com/raftkv/raftkv/server/backup/agefile"
	"github.com/raftkv/raftkv/server/backup/store"
)

// progressStep is the number of bytes copied between progress updates.
const progressStep = 256 << 10

func runBackup(args []string, env environment) error {
	cfg, done, err := config.ParseBackup(args, env.stdout)
	if err != nil && len(args) > 1 && args[0] == "verify" { // alone, the word is a file name
		return runVerify(args[1:], env)
	}
	if err != nil || done {
		return err
	}
	if _, err := rdbfile.ParseTarget(cfg.For); err != nil {
		return config.Usagef("--for: %v", err)
	}
	keys, err := cfg.LoadKeys()
	if err != nil {
		return err
	}
	fetch, err := openBackupSource(cfg, keys, env)
	if err != nil {
		return err
	}
	if cfg.Plaintext {
		keys = nil
	}
	ctx, stop := signalContext()
	defer stop()
	destination, err := createBackup(ctx, cfg, env)
	if err != nil {
		return err
	}
	out, err := agefile.Encrypt(destination, keys)
	if err != nil {
		return err
	}
	defer out.Abort()
	sink := backupSink{out, destination, progress.New(env.stderr), new(backupIndexes)}
	sum, size, err := fetch(ctx, sink)
	if err == nil {
		err = out.Commit()
	}
	if err != nil && ctx.Err() != nil {
		err = errors.New("interrupted")
	}
	if _, direct := destination.(streamFile); err != nil && !direct {
		err = fmt.Errorf("%w; %s was not written", err, cfg.File)
	}
	if err == nil {
		printBackupSummary(env, cfg, sum, describeFile(size, keys))
		sink.indexes.report(env.stderr, cfg)
	}
	return err
}

// backupFetcher copies a backup to a sink, and returns the size of the file.
type backupFetcher func(context.Context, backupSink) (sum backup.Summary, size int64, err error)

// openBackupSource returns the fetcher for a running cluster, or for the data directory of a stopped node.
func openBackupSource(cfg *config.Backup, keys *keyring.Keyring, env environment) (backupFetcher, error) {
	if cfg.DataDir != "" {
		return openStoppedNode(cfg, keys, env)
	}
	address, err := nodeAddress(cfg.Remote, env)
	return func(ctx context.Context, to backupSink) (backup.Summary, int64, error) {
		return fetchBackup(ctx, address, cfg, to)
	}, err
}

// createBackup opens the backup's destination. Regular files and S3 objects are replaced atomically
// on Commit; anything else, such as a pipe, is written directly.
func createBackup(ctx context.Context, cfg *config.Backup, env environment) (store.File, error) {
	path, out := cfg.File, env.stdout
	if path != "-" {
		info, err := os.Stat(path)
		target, _ := os.Readlink(path)
		switch {
		case err != nil && target != "": // dangling link; the target's disk may not be mounted
			return nil, fmt.Errorf("%s is a symlink to %q, which does not exist: use the target path directly", path, target)
		case store.IsS3(path) || err != nil || info.Mode().IsRegular():
			location, name, err := storeFor(path, cfg.S3)
			if err != nil {
				return nil, err
			}
			file, err := location.Create(ctx, name, backupSizeHint)
			if errors.Is(err, os.ErrNotExist) && !store.IsS3(path) {
				err = fmt.Errorf("cannot write %s: the directory %s does not exist", path, filepath.Dir(path))
			}
			return file, err
		case info.IsDir():
			return nil, config.Usagef("%s is a directory: specify a file", path)
		}
		if out, err = os.OpenFile(path, os.O_WRONLY, 0); err != nil {
			return nil, err
		}
	}
	if progress.IsTerminal(out) {
		return nil, config.Usagef("refusing to write a backup to a terminal: specify a file or redirect the output")
	}
	return streamFile{out}, nil
}

// backupSizeHint is passed to Store.Create before the node has reported the size of its data. Older nodes report none.
const backupSizeHint = 128 << 30

// storeFor returns the store that holds file, and the file's name within it. It follows symlinks.
func storeFor(file string, s3 config.S3) (location store.Store, name string, err error) {
	if !store.IsS3(file) {
		if target, err := filepath.EvalSymlinks(file); err == nil {
			file = target
		}
		dir, name := filepath.Split(file)
		if name == "" {
			return nil, "", config.Usagef("%s has no file name", file)
		}
		return store.Dir{Path: dir}, name, nil
	}
	i := strings.LastIndexByte(file, '/')
	if strings.Count(file, "/") < len("///") || i == len(file)-1 {
		return nil, "", config.Usagef("the URL has no file name: use s3://BUCKET/NAME")
	}
	if location, err = store.NewS3(file[:i], s3Config(s3, nil)); err != nil {
		return nil, "", config.Usagef("%v", err)
	}
	return location, file[i+1:], nil
}

func s3Config(s3 config.S3, log *slog.Logger) store.S3Config {
	return store.S3Config{Endpoint: s3.S3Endpoint, Credentials: s3.S3Credentials, CredentialsEndpoint: s3.S3CredentialsEndpoint, Log: log}
}

// streamFile is a store.File whose writes cannot be rolled back.
type streamFile struct{ io.Writer }

func (streamFile) Abort() {}

func (s streamFile) Commit() error {
	if f, is := s.Writer.(*os.File); is {
		if info, err := f.Stat(); err == nil && info.Mode().IsRegular() {
			return f.Sync()
		}
	}
	return nil
}

func fetchBackup(ctx context.Context, a client.Address, cfg *config.Backup, to backupSink) (sum backup.Summary, size int64, err error) {
	conn, err := client.Dial(ctx, a)
	if err != nil {
		return sum, 0, err
	}
	defer conn.Close()
	words := []string{"RAFT.BACKUP"}
	if cfg.For != "" {
		words = append(words, "FOR", cfg.For)
	}
	if cfg.DropFieldExpiry {
		words = append(words, "DROP-FIELD-EXPIRY")
	}
	conn.Send(client.Args(words...)...)
	if err := conn.Flush(); err != nil {
		return sum, 0, err
	}
	line, err := conn.Line()
	switch {
	case err == nil:
	case client.Code(err) == "FIELDEXPIRY":
		return sum, 0, fmt.Errorf("%s; with --drop-field-expiry these fields never expire", strings.TrimPrefix(err.Error(), "FIELDEXPIRY "))
	case strings.HasPrefix(err.Error(), "ERR unknown command"):
		return sum, 0, fmt.Errorf("%s does not support RAFT.BACKUP: it is Redis or an older RaftKV. Upgrade that node; "+
			"until then, redis-cli --rdb can export keys and functions, but not users or settings", a)
	default:
		return sum, 0, err
	}
	if json.Unmarshal([]byte(line[1:]), &sum) != nil {
		return sum, 0, fmt.Errorf("%s sent %.60q instead of a backup", a, line)
	}
	if sum.NodeKey != "" && cfg.EncryptionKeyFile == "" && !cfg.Plaintext {
		return sum, 0, fmt.Errorf("%s encrypts its files with key %s: pass --encryption-key-file to encrypt the backup too, or --plaintext", a, sum.NodeKey)
	}
	store.Expect(to.file, sum.DataBytes)
	size, err = to.copyAndVerify(conn.In, sum.Keys)
	return sum, size, err
}

// backupSink writes a backup to its destination and reports progress.
type backupSink struct {
	out     io.Writer
	file    store.File // underneath out
	line    *progress.Line
	indexes *backupIndexes
}

// copyAndVerify copies an RDB file while validating its structure, checksum and key count.
func (c backupSink) copyAndVerify(in io.Reader, want int) (size int64, err error) {
	defer c.line.Clear()
	copied := &tee{in: in, out: c.out}
	file, err := rdbfile.NewReader(copied)
	keys, shown := 0, int64(0)
	for err == nil {
		var rec *rdbfile.Record
		file.SkipValues, file.MaxValue = true, 1<<62
		if rec, err = file.Next(); err == nil && rec.What == rdbfile.RecordValue {
			keys++
		} else if err == nil {
			c.indexes.add(rec)
		}
		if file.Offset()-shown >= progressStep {
			shown = file.Offset()
			c.line.Show(int64(keys), shown, float64(keys)/float64(max(want, 1)))
		}
	}
	switch {
	case copied.err != nil:
		return 0, copied.err
	case err != io.EOF:
		return 0, fmt.Errorf("incomplete backup: %w", err)
	case keys != want:
		return 0, fmt.Errorf("incomplete backup: got %d keys, expected %d", keys, want)
	}
	return file.Offset(), nil
}

// tee is like io.TeeReader but remembers the write error, which a buffered reader might never
// surface.
type tee struct {
	in  io.Reader
	out io.Writer
	err error
}

func (t *tee) Read(b []byte) (n int, err error) {
	if n, err = t.in.Read(b); n > 0 && t.err == nil {
		_, t.err = t.out.Write(b[:n])
	}
	if t.err != nil {
		return 0, t.err
	}
	return n, err
}

func describeFile(size int64, keys *keyring.Keyring) string {
	if keys == nil {
		return progress.Size(size)
	}
	return fmt.Sprintf("%s, encrypted with key %s", progress.Size(size), keys.Primary())
}

func printBackupSummary(env environment, cfg *config.Backup, sum backup.Summary, file string) {
	out, name := env.stdout, cfg.File
	if info, err := os.Stat(name); name == "-" || err == nil && !info.Mode().IsRegular() || name == "/dev/stdout" {
		out, name = env.stderr, "The backup" // stdout may be carrying the backup itself
	}
	keys := progress.Count(sum.Keys) + " keys"
	if sum.Keys == 1 {
		keys = "1 key"
	}
	origin := fmt.Sprintf("as of index %d,", sum.Index)
	if sum.Groups > 1 {
		origin = fmt.Sprintf("from %d groups, as of", sum.Groups)
	}
	fmt.Fprintf(out, "%s has %s in %s, %s %s.\n", name, keys, file, origin, sum.Time.Format(time.RFC3339))
	if sum.UsersWithheld {
		fmt.Fprintln(env.stderr, "Warning: the backup does not include users, because this user is not allowed to run ACL LIST.")
	}
	if sum.Dropped != "" {
		fmt.Fprintf(env.stderr, "Warning: %s. In the file these fields never expire.\n", sum.Dropped)
	}
	if sum.EdgeStreams > 0 {
		fmt.Fprintf(env.stderr, "Redis 8.8 and Valkey 9.1 changed the encoding of a value used by %s of the backup's streams, so those servers need a backup with --for redis-8 or --for valkey-9.\n",
			progress.Count(sum.EdgeStreams))
	}
	if target, _ := rdbfile.ParseTarget(cfg.For); sum.RefStreams > 0 && !target.HoldsStreamRefs() {
		fmt.Fprintf(env.stderr, "Warning: %s of the backup's streams use XADD IDMP or XNACK, which %s lacks. The file omits idempotent IDs and gives released entries to the consumer \"\".\n",
			progress.Count(sum.RefStreams), target)
	} else if sum.RefStreams > 0 && cfg.For == "" {
		fmt.Fprintf(env.stderr, "%s of the backup's streams use XADD IDMP or XNACK, so only RaftKV and Redis 8.8 or later can load the file; see --for.\n", progress.Count(sum.RefStreams))
	}
	if sum.ModuleKeys > 0 && cfg.For == "" {
		fmt.Fprintf(env.stderr, "JSON, a time series or a probabilistic type is used by %s of the backup's keys, so only RaftKV and servers with these modules, such as Redis 8, can load the file.\n",
			progress.Count(sum.ModuleKeys))
	}
	if sum.TimedHashes > 0 && sum.RefStreams == 0 && cfg.For == "" {
		fmt.Fprintf(env.stderr, "Field TTLs are set in %s of the backup's hashes, so only RaftKV and Redis 7.4 or later can load the file; see --for.\n", progress.Count(sum.TimedHashes))
	}
}
