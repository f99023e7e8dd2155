package main

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/cli/pgserver"
	"varve/internal/test/testcluster"
	"varve/internal/test/testwait"
)

const (
	historyTopics    = 10
	forkPartitions   = 8
	forkedTopic      = "forked"
	historyPatience  = 5 * time.Minute
	defaultBuffersMB = 128 // of a Postgres as it comes
)

// A history is a cluster of one broker with very many segments in a simulated store. It is made
// once, and serves all runs of the measures that need it.
type history struct {
	opt    historyOptions
	binary string
	dir    string
	pg     *pgserver.Server
	store  *simulatedStore

	topics []*madeUpTopic
	forked *madeUpTopic // one more, which is forked

	// These are the RSS of the broker in MB, before it had topics and before it had segments.
	idleMB, emptyMB float64

	restored bool                // Postgres has a database that varve restore has made
	broker   *testcluster.Broker // nil: none runs
	settings string              // with which it was started
	shortens int                 // how often retention.ms of a topic was shortened
	forks    int
	whole    figures // of the checkpoint that has read all rows
}

// begin makes the history in dir. end has to follow, also after an error.
func (h *history) begin(dir string) (err error) {
	h.dir = dir
	h.store = startSimulatedStore()
	h.pg, err = pgserver.Start(context.Background(), pgserver.Options{Dir: filepath.Join(dir, "postgres"),
		BuffersMB: defaultBuffersMB})
	if err != nil {
		return err
	}
	if err := h.emptyAll(); err != nil {
		return err
	}
	if err := h.start("varve.backup.interval.ms=0"); err != nil {
		return err
	}

	h.idleMB = rssMB(h.broker.Pid())
	maker, err := h.createTopics()
	if err != nil {
		return err
	}
	h.emptyMB = rssMB(h.broker.Pid())
	if err := h.commit(h.topics, 1); err != nil {
		return err
	}

	// This database only gives its rows to a checkpoint. So it need not check them, which would
	// take most of the time. The measures run on a restored database, which has every constraint.
	fmt.Printf("making %d segments\n", h.opt.segments)
	all := append([]*madeUpTopic{h.forked}, h.topics...)
	err = h.sql(`ALTER TABLE remote_segment DROP CONSTRAINT remote_segment_no_overlap,
		DROP CONSTRAINT remote_segment_pkey CASCADE, SET UNLOGGED`, `DROP INDEX remote_segment_live`,
		maker.insertion(all))
	if err != nil {
		return err
	}
	h.store.makeUp(maker, all)

	if err := h.start("varve.backup.interval.ms=1000"); err != nil {
		return err
	}
	return errors.Join(h.awaitCheckpoint(0), h.stop())
}

// end stops all that begin has started.
func (h *history) end() error {
	if h.store == nil {
		return nil
	}
	defer h.store.server.Close()
	if h.pg == nil {
		return nil
	}
	return errors.Join(h.kill(), h.pg.Stop())
}

// createTopics makes the topics without segments, and returns what makes those up.
func (h *history) createTopics() (*segmentMaker, error) {
	h.forked = &madeUpTopic{name: forkedTopic, partitions: forkPartitions, segments: h.opt.forkGiB/forkPartitions + 2}
	for i := range historyTopics {
		h.topics = append(h.topics, &madeUpTopic{name: fmt.Sprint("history-", i),
			partitions: h.opt.partitions / historyTopics, segments: h.opt.segments / h.opt.partitions})
	}
	all := append([]*madeUpTopic{h.forked}, h.topics...)
	for _, t := range all {
		err := createTopic(h.broker.Addr, t.name, t.partitions, map[string]*string{"retention.ms": text("-1")})
		if err != nil {
			return nil, err
		}
	}

	var described kadm.Metadata
	err := h.admin(func(ctx context.Context, adm *kadm.Client) (err error) {
		described, err = adm.Metadata(ctx)
		return err
	})
	if err != nil {
		return nil, err
	}
	cluster, err := base64.RawURLEncoding.DecodeString(described.Cluster)
	if err != nil || len(cluster) != len(uuid.Nil) {
		return nil, fmt.Errorf("cluster id %q is not a UUID in base64", described.Cluster)
	}
	maker, err := newSegmentMaker(uuid.UUID(cluster))
	if err != nil {
		return nil, err
	}

	// The oldest segment of a partition is half an hour older than the partition has segments.
	for _, t := range all {
		t.id = uuid.UUID(described.Topics[t.name].ID)
		t.began = time.Now().UnixMilli() - int64(t.segments+1)*hourMs - hourMs/2
		t.idxBytes = int64(len(maker.objects(t, 0, t.segments).bundle))
	}
	return maker, nil
}

// emptyAll leaves neither a broker, nor its disk, nor a row in Postgres.
func (h *history) emptyAll() error {
	if err := h.kill(); err != nil {
		return err
	}
	if err := os.RemoveAll(filepath.Join(h.dir, "log")); err != nil {
		return err
	}
	if err := psql(h.pg.URL(), `DROP DATABASE IF EXISTS history WITH (FORCE)`, `CREATE DATABASE history`); err != nil {
		return err
	}
	return h.configure()
}

// database returns the URL of the cluster's database.
func (h *history) database() string { return strings.Replace(h.pg.URL(), "/varve?", "/history?", 1) }

func (h *history) config() string { return filepath.Join(h.dir, "varve.properties") }

// configure writes the broker's configuration, with settings as key=value.
func (h *history) configure(settings ...string) error {
	lines := append([]string{"node.id=1", "listeners=PLAINTEXT://127.0.0.1:0", "varve.http.listen=127.0.0.1:0",
		"log.dirs=" + filepath.Join(h.dir, "log"), "varve.metadata.url=" + h.database(),
		"varve.bucket.url=" + h.store.url()}, settings...)
	return os.WriteFile(h.config(), []byte(strings.Join(lines, "\n")), 0o600)
}

// start starts the broker with settings. If it runs, it is stopped first.
func (h *history) start(settings ...string) error {
	if err := errors.Join(h.stop(), h.configure(settings...)); err != nil {
		return err
	}
	b := testcluster.NewBroker(h.binary, h.dir, h.config(), storeEnv...)
	if err := b.TryStart(); err != nil {
		return err
	}
	h.broker = b
	h.settings = strings.Join(settings, "\n")
	return nil
}

func (h *history) stop() error { return h.endBroker((*testcluster.Broker).TryStop) }

// kill is for a broker whose disk is not needed any more: a clean stop of many logs takes long.
func (h *history) kill() error { return h.endBroker((*testcluster.Broker).TryKill) }

func (h *history) endBroker(end func(*testcluster.Broker) error) error {
	if h.broker == nil {
		return nil
	}
	b := h.broker
	h.broker = nil
	h.settings = ""
	return end(b)
}

// varve runs a sub-command with the broker's configuration, and returns its seconds of CPU.
func (h *history) varve(args ...string) (cpu float64, err error) {
	return runVarve(h.binary, storeEnv, append(args, "--config", h.config())...)
}

// runVarve runs a sub-command to its end, and returns its seconds of CPU.
func runVarve(binary string, env []string, args ...string) (cpu float64, err error) {
	cmd := exec.Command(binary, args...)
	cmd.Env = append(os.Environ(), env...)
	if out, err := cmd.CombinedOutput(); err != nil {
		return 0, fmt.Errorf("varve %s: %w: %s", strings.Join(args, " "), err, out)
	}
	return (cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()).Seconds(), nil
}

func (h *history) sql(statements ...string) error { return psql(h.database(), statements...) }

// psql runs statements, each in a transaction of its own.
func psql(url string, statements ...string) error {
	args := []string{"-XAtq", "-v", "ON_ERROR_STOP=1", "-d", url}
	for _, s := range statements {
		args = append(args, "-c", s)
	}
	if out, err := exec.Command("psql", args...).CombinedOutput(); err != nil {
		return fmt.Errorf("psql: %w: %s", err, out)
	}
	return nil
}

// admin calls f with a client of the broker.
func (h *history) admin(f func(ctx context.Context, adm *kadm.Client) error) error {
	cl, err := kgo.NewClient(kgo.SeedBrokers(h.broker.Addr))
	if err != nil {
		return err
	}
	defer cl.Close()
	ctx, cancel := context.WithTimeout(context.Background(), historyPatience)
	defer cancel()
	return f(ctx, kadm.NewClient(cl))
}

// commit has a group commit offsets for all partitions of topics: others in each round.
func (h *history) commit(topics []*madeUpTopic, round int) error {
	return h.admin(func(ctx context.Context, adm *kadm.Client) error {
		for _, t := range topics {
			var offsets kadm.Offsets
			for p := range t.partitions {
				offsets.AddOffset(t.name, int32(p), int64(round*p*7919%segmentRecords), -1)
			}
			if err := adm.CommitAllOffsets(ctx, "readers", offsets); err != nil {
				return err
			}
		}
		return nil
	})
}

// awaitCheckpoint waits until the store has got more checkpoints than before.
func (h *history) awaitCheckpoint(before int64) error {
	if !testwait.Poll(historyPatience, 5*time.Millisecond, func() bool { return h.store.checkpoints.Load() > before }) {
		return errors.New("the broker has written no checkpoint")
	}
	return nil
}

// metrics returns the values of the broker's metrics that have no labels.
func (h *history) metrics() (map[string]float64, error) {
	answer, err := http.Get("http://" + h.broker.HTTP + "/metrics")
	if err != nil {
		return nil, err
	}
	defer answer.Body.Close()
	page, err := io.ReadAll(answer.Body)

	values := map[string]float64{}
	for line := range strings.Lines(string(page)) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), " ")
		if number, err := strconv.ParseFloat(value, 64); err == nil {
			values[name] = number
		}
	}
	return values, err
}

// A usage is how many seconds of CPU the broker and Postgres have used.
type usage struct{ broker, postgres float64 }

// used returns what was used until now. Connections to Postgres that have ended count, too.
func (h *history) used() (u usage) {
	if h.broker != nil {
		u.broker = cpuSeconds(h.broker.Pid())
	}
	for _, pid := range family(h.pg.Pid()) {
		u.postgres += cpuSeconds(pid) + reapedSeconds(pid)
	}
	return u
}

// usedSince returns what was used since used returned before.
func (h *history) usedSince(before usage) usage {
	now := h.used()
	return usage{now.broker - before.broker, now.postgres - before.postgres}
}
