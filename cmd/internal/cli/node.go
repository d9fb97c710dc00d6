package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/raftkv/raftkv/cluster"
	"github.com/raftkv/raftkv/cluster/coldstore"
	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/keyring"
	"github.com/raftkv/raftkv/cluster/sys/maxprocs"
	"github.com/raftkv/raftkv/cluster/sys/uring"
	"github.com/raftkv/raftkv/cmd/internal/config"
	"github.com/raftkv/raftkv/cmd/internal/service"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/server"
	"github.com/raftkv/raftkv/server/httpapi"
	"github.com/raftkv/raftkv/server/memory"
	"github.com/raftkv/raftkv/server/memory/gctune"
	"github.com/raftkv/raftkv/server/memory/headroom"
	"github.com/raftkv/raftkv/server/observe/auditlog"
	"github.com/raftkv/raftkv/server/observe/events"
	"github.com/raftkv/raftkv/server/observe/latency"
	"github.com/raftkv/raftkv/server/observe/metrics"
	"github.com/raftkv/raftkv/server/settings"
	"github.com/raftkv/raftkv/server/tiering"
)

// Graceful shutdown timeouts. The phases (transfer leadership, drain clients, close the files) take
// under ten seconds in total.
const (
	transferTimeout = 3 * time.Second
	lingerTime      = time.Second // how long a former leader keeps redirecting clients
	drainTimeout    = 3 * time.Second
	closeTimeout    = 2 * time.Second
	shutdownTimeout = 9800 * time.Millisecond
)

// process holds the components of a running node.
type process struct {
	cold            *coldstore.Store // nil without data tiering
	tiering         *tiering.Monitor // likewise
	cfg             *config.Config
	limits          connLimits
	log             *slog.Logger
	logQueue        *service.LogQueue // between log and its output
	settings        *settings.Settings
	machine         *fsm.Machine
	node            *cluster.Node
	server          *server.Server
	http            *httpapi.Server
	metrics         *metrics.Registry
	ports           listeners
	certs           certStores
	keys            *keyring.Keyring // nil if encryption is off
	backups         backups
	files           redisFiles
	events          *events.Timeline
	auditLog        *auditlog.Log // nil without --audit-log
	stdout          io.Writer
	limiter         *gctune.SoftLimiter
	memory          *memory.HeapWatcher // nil if the limit is unknown
	heap            *headroom.Claims    // likewise
	serving         sync.WaitGroup
	failed          chan error    // receives the first listener failure
	stop            chan struct{} // closed by SHUTDOWN
	stopOnce        sync.Once
	parent          *service.Parent // nil unless this is a background process
	removePID       func()          // nil until the PID file is written
	version, commit string
	latency         *latency.Monitor
	stopTasks       context.CancelFunc // ends the background tasks that start has begun
	restarted       restart            // zero at the first start
}

// runNode runs a node, in the background if it is configured so.
func runNode(args []string, env environment) error {
	cfg := new(config.Config)
	parent, err := service.Attach(env.environ, cfg)
	if parent != nil {
		if err == nil {
			err = serveNode(cfg, env, parent, nil)
		}
		parent.Report(err)
		return err
	}
	user := os.Geteuid()
	if err = launchNode(args, env); os.Geteuid() != user {
		return explainDroppedRoot(err)
	}
	return err
}

// launchNode reads the configuration, gives up root in the drop-in image, and runs the node or its background process.
func launchNode(args []string, env environment) error {
	in, style, err := styledInvocation(args, env)
	if err != nil {
		return err
	}
	if err := style.enter(env); err != nil {
		return err
	}
	cfg, done, err := config.ParseInvocation(in)
	if err != nil || done {
		return err
	}
	if err := cmp.Or(checkNode(cfg), style.check(cfg)); err != nil {
		return err
	}
	logFile, err := dropRoot(cfg, env, style.user(cfg))
	if err != nil {
		return err
	}
	if err := style.record(); err != nil {
		return err
	}
	if cfg.Detaches(env.environ) {
		return service.Detach(cfg)
	}
	return serveNode(cfg, env, nil, logFile)
}

// serveNode runs a node until a signal, the SHUTDOWN command or a fatal error stops it. cfg must
// have passed checkNode. parent is nil unless this is a background process, and logFile is nil
// unless it is already open.
func serveNode(cfg *config.Config, env environment, parent *service.Parent, logFile *service.LogFile) (err error) {
	values, err := newSettings(cfg)
	if err != nil {
		return err
	}
	out, err := logOutput(cfg, env, logFile)
	if err != nil {
		return err
	}
	log, logQueue := openLog(cfg, values, out)
	defer logQueue.Flush()
	defer func() {
		if err == nil {
			return
		}
		if cfg.LogFile != "" { // a background process has no standard error
			log.Error("exiting", "error", err)
		}
		err = nodeError{err, values.HideUserData.Load()}
	}()
	if slices.Contains(cfg.Maintenance, cfg.NodeID) {
		return serveMaintenance(cfg, log, parent)
	}
	keys, err := cfg.LoadKeys() // once, because the file may be a pipe, or gone by the time of a restart
	if err != nil {
		return err
	}
	limiter := gctune.NewSoftLimiter(os.DirFS("/"), log)
	defer limiter.Stop()
	defer gctune.Start(env.environ)()
	// Catch signals before starting, so that even an early signal causes a graceful shutdown.
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, syscall.SIGTERM, syscall.SIGINT)
	defer signal.Stop(signals)
	hangups := make(chan os.Signal, 1)
	signal.Notify(hangups, syscall.SIGHUP)
	defer signal.Stop(hangups)
	for again, last := true, (restart{}); again; last, again = errors.AsType[restart](err) {
		last.happened = err != nil
		p := &process{
			cfg: cfg, log: log, settings: values, machine: fsm.New(), metrics: metrics.New(), restarted: last,
			failed: make(chan error, 1), stop: make(chan struct{}), latency: latency.NewMonitor(&values.LatencyThreshold), parent: parent,
			stdout: env.stdout, keys: keys, logQueue: logQueue,
		}
		err = p.run(env, limiter, signals, hangups)
	}
	return err
}

// run starts the node, and returns when it has stopped.
func (p *process) run(env environment, limiter *gctune.SoftLimiter, signals, hangups chan os.Signal) error {
	p.version, p.commit = config.Release()
	p.machine.SetReadScheduler(maxprocs.NewReadScheduler())
	p.limitWorkingMemory(limiter)
	p.setUpTiering()
	if p.cfg.IOUring == "no" {
		uring.SetMode(uring.WorkerOnly)
	}
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	p.stopTasks = cancel
	defer p.removePIDFile()
	defer p.closeAuditLog()
	if err := p.start(ctx); err != nil {
		return err
	}
	p.runSaveRules(ctx)
	p.server.TrackRebuilds()
	go maxprocs.Govern(ctx)
	go p.server.Inspector().Run(ctx)
	go gctune.Reclaim(ctx, env.environ, gctune.Data{Bytes: p.machine.HotBytes, Relocate: p.machine.RelocatePages, Compact: p.machine.Compact})
	go p.reloadCertsOnSIGHUP(hangups, ctx.Done())
	return p.wait(signals)
}

// start opens and starts all components. It binds the ports first, so that a port conflict leaves
// the disk untouched. ctx is canceled when the process exits.
func (p *process) start(ctx context.Context) (err error) {
	if err := datadir.CheckKeys(p.cfg.DataDir, p.keys); err != nil { // before loadRedisFiles can change anything
		return err
	}
	if err := p.checkFitsWithoutTiering(); err != nil {
		return err
	}
	if err := p.certs.open(p.cfg, p.log); err != nil {
		return err
	}
	if err := p.backups.open(p.cfg, p.machine, p.log); err != nil {
		return err
	}
	defer func() {
		if err != nil {
			p.closePorts()
		}
	}()
	if err := p.openPorts(); err != nil {
		return err
	}
	if err := p.switcher().Finish(); err != nil {
		return err
	}
	if err := p.loadRedisFiles(); err != nil {
		return err
	}
	starts := earlierStarts(p.cfg) // before the node locks the directory
	if err := p.openNode(); err != nil {
		return err
	}
	p.certs.verifyWithPeers(ctx, p.node, p.cfg.RaftAdvertise)
	// Log warnings only now, so that a failed start prints a single line.
	if p.cfg.RaftIsExposed() {
		p.log.Warn("the Raft port is exposed to other machines without TLS: unless the cluster requires a login, anyone who can reach it can join the cluster and read or modify all data (--insecure-raft yes)", "raft", p.cfg.RaftAddr)
	}
	for _, warning := range p.cfg.Warnings {
		p.log.Warn(warning)
	}
	p.warnWorldAccessible()
	p.logUnusedDirectives()
	p.writePIDFile()
	if p.limits, err = budgetDescriptors(int(p.settings.MaxClients.Load()), p.log); err == nil {
		err = p.claimRedisFiles()
	}
	if err == nil {
		p.warnOfPlaintext()
		err = p.openAuditLog()
	}
	if err == nil {
		p.startEvents(ctx)
		p.newServers()
		p.watchMemory(ctx)
		p.guardLoading()
		p.runTiering(ctx)
		p.node.OnForward(p.server.RunForwarded)
		p.node.SetSubscribers(p.server)
		p.node.SetEvictor(p.server.Evictor())
		p.node.SetRebuilding(p.server.Rebuilding)
		startup := startupOf(p.cfg)
		startup.Reported = p.reportedSettings(startup.Reported)
		startup.Directory = directoryOf(p.cfg, p.keys)
		startup.Directory.Reopened, startup.Directory.Starts = p.restarted.happened, starts
		if err = p.server.Configure(startup); err == nil {
			p.node.SetRequiresLogin(p.server.RequiresLogin())
			p.node.SetLogins(p.server.Logins)
			err = p.startAndServe()
		}
	}
	if err != nil {
		ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
		defer cancel()
		return errors.Join(err, p.node.Stop(ctx))
	}
	p.log.With("version", p.version, "commit", p.commit, "data-dir", p.cfg.DataDir).Info("node started", p.addresses()...)
	if p.cfg.Redis.AsServer {
		p.log.Info("Ready to accept connections") // scripts and test libraries wait for Redis's line
	}
	return nil
}

// startAndServe starts the node and its listeners. A node with state to restore serves clients
// while it loads, because older cluster clients keep retrying a former leader until it redirects
// them.
func (p *process) startAndServe() error {
	if !p.node.Loading() {
		if err := p.node.Start(); err != nil {
			return err
		}
		p.servePorts()
		p.notifyListening(false)
		return nil
	}
	p.server.ServeWhile(p.node)
	p.servePorts()
	p.notifyListening(true)
	err := p.node.Start()
	if err != nil {
		now, cancel := context.WithCancel(context.Background())
		cancel()
		_, _ = p.server.Shutdown(now), p.http.Shutdown(now) // the errors only report dropped clients
		return err
	}
	p.notifyListening(false)
	return nil
}

// serve runs the accept loop fn in the background. An unexpected error shuts the node down.
func (p *process) serve(what string, fn func() error) {
	p.serving.Go(func() {
		if err := fn(); err != nil && !errors.Is(err, server.ErrClosed) {
			select {
			case p.failed <- fmt.Errorf("%s listener: %w", what, err):
			default: // already shutting down
			}
		}
	})
}

// requestShutdown implements the SHUTDOWN command.
func (p *process) requestShutdown() { p.stopOnce.Do(func() { close(p.stop) }) }

// wait blocks until the node has stopped. It returns nil after a requested, graceful shutdown, and
// a restart after a switch to another cluster.
func (p *process) wait(signals <-chan os.Signal) error {
	select {
	case s := <-signals:
		p.log.Info("stopping", "signal", s.String())
		p.applyShutdownSetting(s == syscall.SIGINT)
	case <-p.stop:
		p.log.Info("stopping", "command", "SHUTDOWN")
	case s := <-p.node.Switches():
		return p.switchCluster(s)
	case err := <-p.failed:
		p.log.Error("stopping", "error", err)
		p.shutdown(signals)
		return err
	case err := <-p.node.Fatal():
		// Data on disk or in memory may be corrupt, so skip the graceful shutdown, which would
		// touch it.
		return fmt.Errorf("fatal node error: %w", err)
	}
	return p.shutdown(signals)
}

// shutdown runs shutdownGracefully, but gives up on Ctrl-C, on a fatal node error, or after
// shutdownTimeout.
func (p *process) shutdown(signals <-chan os.Signal) error {
	p.notifyStopping()
	finished := make(chan error, 1)
	go func() { finished <- p.shutdownGracefully() }()
	timeout := time.NewTimer(shutdownTimeout)
	defer timeout.Stop()
	for {
		select {
		case err := <-finished:
			if err == nil {
				err = p.saveOnStop(signals)
			}
			if err == nil {
				p.log.Info("stopped")
			}
			return err
		case err := <-p.node.Fatal():
			return fmt.Errorf("fatal node error: %w", err)
		case s := <-signals:
			if s == syscall.SIGINT {
				return errors.New("shutdown aborted by Ctrl-C")
			}
		case <-timeout.C:
			return errors.New("graceful shutdown timed out")
		}
	}
}

func (p *process) shutdownGracefully() error {
	within := func(d time.Duration, what string, fn func(context.Context) error) {
		ctx, cancel := context.WithTimeout(context.Background(), d)
		defer cancel()
		if err := fn(ctx); err != nil {
			p.log.Info(what, "error", err)
		}
	}
	// Announce the shutdown first, while still serving clients, so that no leader transfers
	// leadership to this node.
	p.node.AnnounceShutdown(context.Background())
	// The transfer fails if all nodes are stopping at once.
	within(transferTimeout, "leadership transfer failed", func(ctx context.Context) error {
		led, err := p.node.StepDown(ctx)
		lingered := time.After(lingerTime)
		p.server.HandOverFeeds(ctx)
		if led && err == nil {
			// Some cluster clients refresh their slot map only periodically and would hit a closed
			// port. Stay up briefly to redirect them with MOVED.
			<-lingered
		}
		return err
	})
	var drained sync.WaitGroup
	drained.Go(func() {
		within(drainTimeout, "clients were disconnected before their commands finished", p.server.Shutdown)
	})
	drained.Go(func() {
		within(drainTimeout, "HTTP clients were disconnected before their commands finished", p.http.Shutdown)
	})
	drained.Wait()
	p.serving.Wait()
	p.catchUpForSave()
	p.backups.archiver.Close()
	ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
	defer cancel()
	return p.node.Stop(ctx)
}

// absPath is like filepath.Abs, but returns path unchanged on error.
func absPath(path string) string {
	if full, err := filepath.Abs(path); err == nil {
		return full
	}
	return path
}
