package importer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/raftkv/raftkv/cluster/keyring"
	"github.com/raftkv/raftkv/cmd/internal/importer/aof"
	"github.com/raftkv/raftkv/cmd/internal/importer/translate"
	"github.com/raftkv/raftkv/cmd/internal/progress"
	"github.com/raftkv/raftkv/fsm/importstep"
	"github.com/raftkv/raftkv/fsm/rdb"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
)

// Path loads an RDB file or an AOF. For an AOF, path may be its directory, its manifest or a single
// file.
func (l *Load) Path(ctx context.Context, path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	if info.IsDir() || info.Mode().IsRegular() && isAOF(f) {
		return l.AOF(ctx, path)
	}
	return l.RDB(ctx, path, f, info.Size())
}

// isAOF reports whether f is an AOF. An AOF may start with an RDB preamble, in which case the file
// name decides. An encrypted file is always RDB data.
func isAOF(f *os.File) bool {
	start := make([]byte, keyring.MagicSize)
	_, _ = f.ReadAt(start, 0) // a read error will recur during the load
	name := strings.ToLower(filepath.Base(f.Name()))
	return start[0] == '*' || start[0] == '#' || strings.Contains(name, ".aof") && !strings.HasSuffix(name, ".rdb") && !keyring.IsEncrypted(start)
}

// AOF replays an AOF. Its commands depend on the complete data set, so it needs an exclusive
// import, like a live source.
func (l *Load) AOF(ctx context.Context, path string) error {
	if !l.unfiltered() || l.KeepExisting || l.Replace && !l.Flush {
		return errors.New("an AOF can only be imported in full, into an empty cluster or with --flush; to import a subset, use an RDB file")
	}
	files, err := aof.Open(path)
	if err != nil {
		return err
	}
	defer files.Close()
	defer l.begin(files.Size())()
	start := time.Now()
	l.exclusive = true
	_, l.conv.offline = l.To.(Local)
	if err := l.connect(ctx, "AOF"); err != nil {
		return err
	}
	if cluster, running := l.To.(*Cluster); running {
		l.out.progress(func(line *progress.Line) { line.Set("Checking the files.") })
		if err := l.checkAOF(ctx, cluster, path); err != nil {
			return fmt.Errorf("%w; nothing was changed", err)
		}
	}
	files.SplitAt = l.conv.splitAt()
	if err := l.openExclusive(); err != nil {
		return err
	}
	l.conv.learnVersion(l.w)
	if err := l.replay(files); err != nil && l.changesCluster() {
		return fmt.Errorf("%w; %s", err, partialAOF)
	} else if err != nil {
		return err
	}
	if tail := files.Dropped(); tail != nil && l.RejectTruncated {
		return fmt.Errorf("the file %q is truncated at offset %d, and aof-load-truncated is no: set it to yes, or run redis-check-aof --fix", tail.File, tail.Offset)
	} else if tail != nil {
		l.out.printf("%s, as Redis does.", tail)
	}
	return l.finish(start)
}

const partialAOF = "the import is partial and the cluster refuses writes: rerun this command, or run raftkv import --abort"

// maxTrialBytes limits the data that checkAOF holds, as does a quarter of the memory limit. Beyond it, only the keys of an
// RDB preamble are measured.
const maxTrialBytes = 256 << 20

// checkAOF reads all files, and checks that each command can be routed and that the data fits.
func (l *Load) checkAOF(ctx context.Context, cluster *Cluster, path string) (err error) {
	if l.targets, err = findTargets(ctx, cluster, l.out); err != nil {
		return err
	}
	files, err := aof.Open(path)
	if err != nil {
		return err
	}
	defer files.Close()
	conv, trial, sizes := converter{out: newReporter(io.Discard), support: l.conv.support}, newTrial(), newSizer()
	var sample sampleStep
	var peak, untried int64
	files.SplitAt = conv.splitAt()
	maxTrial := int64(min(maxTrialBytes, memoryShare(4)))
	for item, err := files.Next(); err != io.EOF; item, err = files.Next() {
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return err
		}
		commands, err := convertItem(&conv, item.Record, item.Args, l.targets.sharded())
		if err != nil {
			return err
		}
		for _, c := range commands {
			switch sample.add(c); {
			case l.Force:
			case peak < maxTrial && (item.Record == nil || item.Record.Part == rdb.Whole):
				applyLocally(trial, c.DB, c.Args)
				peak = max(peak, trial.Bytes())
			case item.Record != nil:
				untried += sizes.exact(c)
			}
		}
	}
	for _, t := range l.targets { // the trial does not divide the keys, so assume an even spread
		t.adds, t.frees = (peak+untried)*int64(t.Slots)/resp.Slots, t.used
		if err := t.checkStep(ctx, "RUN", string(sample.step)); err != nil {
			return err
		}
		if l.DryRun && !l.Flush {
			if err := t.checkEmpty(ctx); err != nil {
				return err
			}
		}
	}
	return l.targets.checkMemory()
}

// convertItem returns the commands for a record of an AOF or, if that is nil, for its command args.
func convertItem(conv *converter, r *rdb.Record, args [][]byte, sharded bool) (commands []importstep.Command, err error) {
	if r != nil {
		if r.What == rdb.Value {
			if c, ok := conv.key(r); ok {
				commands = append(commands, c)
			}
		}
		return commands, nil
	}
	translated, err := conv.command(args)
	for i := 0; i < len(translated) && err == nil; i++ {
		if commands = append(commands, conv.inSelectedDB(translated[i])); sharded {
			_, err = translate.Split(nil, translated[i])
		}
	}
	return commands, err
}

// openExclusive starts an exclusive import and empties the cluster.
func (l *Load) openExclusive() error {
	if l.DryRun {
		return l.w.open(system.SharedImport, false)
	}
	earlier, err := l.w.exclusiveImports()
	others := slices.DeleteFunc(earlier, func(name string) bool { return name == l.w.name })
	if err == nil && len(others) > 0 && !l.Flush {
		err = unfinishedImportError(others[0])
	}
	if err == nil {
		err = l.w.open(system.ReplicaImport, l.Flush)
	}
	if err == nil {
		err = l.w.forceClose(others)
	}
	if l.Flush = true; err == nil { // an earlier attempt may have left keys
		err = l.flush()
	}
	return err
}

// replay sends all records and commands. A dry run keeps no keys, so it only checks that the
// commands can be translated.
func (l *Load) replay(files *aof.Reader) error {
	for n := 0; ; n++ {
		item, err := files.Next()
		switch {
		case err == io.EOF:
			return nil
		case err != nil:
		case item.Record != nil:
			err = l.sendRecord(item.Record, 0) // keep expired keys: a later command may extend their TTL
		default:
			err = l.command(item.Args)
		}
		if err != nil {
			return err
		}
		if n%1024 == 0 {
			l.show(files.Offset())
		}
	}
}

func (l *Load) command(args [][]byte) error {
	if err := l.w.flushKeys(); err != nil {
		return err
	}
	translated, err := l.conv.command(args)
	if l.commands += int64(len(translated)); err != nil || l.DryRun {
		return err
	}
	for _, args := range translated {
		if err := l.w.add(l.conv.inSelectedDB(args), l.conv.inMulti); err != nil {
			return err
		}
	}
	if l.w.full() && !l.conv.inMulti {
		return l.w.commit("")
	}
	return nil
}
