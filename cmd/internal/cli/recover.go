package cli

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/raftkv/raftkv/cluster/keyring"
	"github.com/raftkv/raftkv/cluster/offline"
	"github.com/raftkv/raftkv/cmd/internal/config"
	"github.com/raftkv/raftkv/server/users"
)

// runRecover makes a surviving node the only voter of a new cluster.
func runRecover(args []string, env environment) error {
	cfg, done, err := config.ParseRecover(args, env.environ, env.stdout)
	if err != nil || done {
		return err
	}
	if cfg.DeleteOldFiles {
		return deleteOldFiles(cfg, os.Stdin, env.stdout)
	}
	plan, err := recoveryPlan(cfg, env)
	if err != nil {
		return err
	}
	plan.Scratch = newScratch(cfg.DataDir, env)
	peers := offline.PeerOptions{Ask: cfg.Ask, Foreign: cfg.Foreign, Compare: cfg.Compare}
	if peers.TLS, err = recoveryTLS(cfg); err != nil {
		return err
	}
	defer keepOwner(cfg.DataDir, env)()
	r, err := offline.OpenRecovery(context.Background(), cfg.DataDir, peers, plan)
	if err != nil {
		return err
	}
	defer r.Close()
	if r.Unfinished != "" {
		return finishRecovery(env, r)
	}
	checkUsersFiles(cfg, plan.Keys, r)
	explainLoss(env, r, plan.Until)
	if err := reportLostKeys(env.stdout, cfg.DropLostKeys, r.Lost); err != nil {
		return err
	}
	answers := bufio.NewReader(os.Stdin)
	if err := confirmRisks(cfg, r.Risks, answers, env.stdout); err != nil {
		return err
	}
	if !cfg.Yes {
		fmt.Fprintf(env.stdout, "\nTo continue, type the old cluster's ID (%s): ", r.Report.ClusterID)
		line, err := answers.ReadString('\n')
		if strings.TrimSpace(line) != r.Report.ClusterID {
			return errors.Join(errors.New("not confirmed; nothing was changed (--yes skips this question)"), ignoreEOF(err))
		}
	}
	id, err := r.Apply()
	if err != nil {
		return fmt.Errorf("%w (run recover again)", err)
	}
	next := "Start it, then join the other nodes, each with an empty --data-dir."
	if r.IsBesideCluster() {
		next = "Start it on other ports, without --join, --group, --home and --backup-to. Then read its keys, or save them with raftkv backup."
	}
	fmt.Fprintf(env.stdout, "\n%s is now the only voter of the new cluster %s. %s\n"+
		"The old files are kept in %s/before-recover-%s. Once you have verified the new cluster, delete them with raftkv recover --delete-old-files.\n", r.Report.NodeID, id, next, cfg.DataDir, r.Report.ClusterID)
	printGroupHint(env, r)
	return nil
}

// confirmRisks prints the risks, and returns an error unless the operator accepts each of them.
func confirmRisks(cfg *config.Recover, risks []offline.Risk, answers *bufio.Reader, out io.Writer) error {
	for _, risk := range risks {
		fmt.Fprintf(out, "- WARNING (%s): %s\n", risk.Name, risk.Text)
	}
	accepted := slices.Clone(cfg.Accept)
	for _, risk := range risks {
		if !cfg.Yes && !slices.Contains(accepted, risk.Name) {
			fmt.Fprintf(out, "\nTo accept this risk, type %s: ", risk.Name)
			line, _ := answers.ReadString('\n') // no answer is a refusal
			accepted = append(accepted, strings.TrimSpace(line))
		}
		if !slices.Contains(accepted, risk.Name) {
			return fmt.Errorf("not confirmed; nothing was changed (--accept %s accepts the risk)", risk.Name)
		}
	}
	return nil
}

// checkUsersFiles compares who may log in after the recovery with the users files of the surviving nodes. Those also
// show passwords that were only configured, and changes whose log entries are gone.
func checkUsersFiles(cfg *config.Recover, keys *keyring.Keyring, r *offline.Recovery) {
	kept, own := r.Users()
	if !own {
		return
	}
	_, loggedDefault := kept.Get(users.Default)
	mine, _ := users.Read(filepath.Join(cfg.DataDir, usersFile), keys) // a damaged file shows nothing
	for _, dir := range append([]string{cfg.DataDir}, cfg.Compare...) {
		var text string
		switch theirs, _ := users.Read(filepath.Join(dir, usersFile), keys); {
		case theirs.Users.Rev() > kept.Rev() && len(slices.Collect(kept.Diff(theirs.Users))) > 0:
			text = "The node in " + dir + " had newer users than the new cluster will have. Check ACL LIST after the recovery."
		case theirs.OwnDefault && !mine.OwnDefault && !loggedDefault:
			text = "The node in " + dir + " required a password, but this node did not. Start it with the same --requirepass or --aclfile."
		default:
			continue
		}
		r.Risks = append(r.Risks, offline.Risk{Name: offline.WeakerAccess, Text: text})
	}
	if mine.OwnDefault && !loggedDefault {
		r.Notes = append(r.Notes, "The password is only in this node's configuration. Start it with the same --requirepass or --aclfile, or it will require none.")
	}
}

// printGroupHint explains how a recovered group rejoins its sharded cluster.
func printGroupHint(env environment, r *offline.Recovery) {
	if r.Group != "" {
		fmt.Fprintf(env.stdout, "Group %s serves no keys until you add it again. With all groups running, send this to a node of the home group:\n"+
			"  RAFT.GROUP ADD %[1]s <Raft address of %s>\nUntil then, add nodes with --join rather than RAFT.JOIN.\n", r.Group, r.Report.NodeID)
	}
}

// finishRecovery completes an interrupted recovery. It needs no confirmation, because no data can
// be lost.
func finishRecovery(env environment, r *offline.Recovery) error {
	id, err := r.Apply()
	if err != nil {
		return fmt.Errorf("%w (run recover again)", err)
	}
	fmt.Fprintf(env.stdout, "The previous recovery of cluster %s was interrupted after %s had become the only voter of the new cluster %s. It is now complete, and nothing else was changed.\n"+
		"The old files are kept in %s/before-recover-%s. Start the node. Run recover again only if the new cluster loses its majority too.\n",
		r.Unfinished, r.Report.NodeID, id, r.Report.DataDir, r.Unfinished)
	printGroupHint(env, r)
	return nil
}

// ignoreEOF returns nil for io.EOF, which only means that the prompt went unanswered.
func ignoreEOF(err error) error {
	if err == io.EOF {
		return nil
	}
	return err
}

func recoveryPlan(cfg *config.Recover, env environment) (offline.Plan, error) {
	plan := offline.Plan{
		Retry: cfg.RetryEntry, RecordCrashes: true, DropLostKeys: cfg.DropLostKeys != "",
		Progress: func(line string) { fmt.Fprintln(env.stdout, line) },
		Log:      slog.New(slog.NewTextHandler(env.stderr, nil)),
	}
	if cfg.Until != nil {
		plan.Until = *cfg.Until
	}
	for _, text := range cfg.Skip {
		skip, err := offline.ParseSkip(text)
		if err != nil {
			return plan, config.Usagef("--skip: %v", err)
		}
		plan.Skip = append(plan.Skip, skip)
	}
	var err error
	plan.Keys, err = cfg.LoadKeys()
	return plan, err
}

// explainLoss prints which writes the recovery may lose.
func explainLoss(env environment, r *offline.Recovery, until uint64) {
	rep, last := r.Report, r.Report.Last()
	fmt.Fprintf(env.stdout, "Cluster %s, voters %s. Answered: %s.\n", rep.ClusterID, strings.Join(rep.Configuration.Voters, " "), orNone(strings.Join(r.Alive, ", ")))
	fmt.Fprintf(env.stdout, "%s holds everything up to (term %d, index %d).\n", rep.NodeID, last.Term, last.Index)
	for _, note := range r.Notes {
		fmt.Fprintf(env.stdout, "- %s\n", note)
	}
	fmt.Fprintf(env.stdout, "- Writes after index %d are lost, even if other nodes acknowledged them. So are changes to users and passwords.\n", last.Index)
	if known, kept := knownCommitted(rep), cmp.Or(until, last.Index); known < kept {
		fmt.Fprintf(env.stdout, "- Entries %d to %d may contain writes that were never acknowledged. They will be kept.\n", known+1, kept)
	}
	if r.IsBesideCluster() { // the old cluster is not affected
		return
	}
	fmt.Fprintf(env.stdout, "- First run raftkv check on every surviving data directory, and recover the one whose last entry has the highest (term, index). Alternatively, pass the other directories to --compare.\n")
	fmt.Fprintf(env.stdout, "- The other members of the old cluster can never rejoin with their existing data.\n")
}

// knownCommitted returns the highest index that the data directory proves to be committed.
func knownCommitted(r *offline.Report) uint64 {
	if len(r.Snapshots) == 0 {
		return 0
	}
	return r.Snapshots[0].Index
}
