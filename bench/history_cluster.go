package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/cli/pgserver"
	"varve/internal/test/aged"
	"varve/internal/test/testcluster"
	"varve/internal/test/testpg"
	"varve/internal/test/testwait"
)

const (
	historyTopics    = 10
	forkPartitions   = 8
	forkedTopic      = "forked"
	historyPatience  = 5 * time.Minute
	defaultBuffersMB = 128 // of a Postgres as it comes

	// lateEvery is aged.Topic.LateEvery: with a segment an hour, that is what the last minute has uploaded.
	lateEvery = 60
	// middleRecord is the offset, within its segment, at which look-ups and forks aim.
	middleRecord = aged.FullBatches / 2 * aged.BatchRecords
)

// A history is a cluster of one broker with very many segments in a simulated store. It is made
// once, and serves all runs of the measures that need it.
type history struct {
	opt    historyOptions
	binary string
	dir    string
	pg     *pgserver.Server
	store  *simulatedStore

	topics []*aged.Topic
	forked *aged.Topic // one more, which is forked

	// These are the RSS of the broker in MB, before it had topics and before it had segments.
	idleMB, emptyMB float64

	restored bool                // Postgres has a database that varve restore has made
	broker   *testcluster.Broker // nil: none runs
	settings string              // with which it was started
	shortens int                 // how often retention.ms of a topic was shortened
	forks    int
	whole    figures // of the checkpoint that has read all rows
}

// open starts the store, and Postgres in dir. end has to follow, also after an error.
func (h *history) open(dir string) (err error) {
	h.dir = dir
	h.store = startSimulatedStore()
	h.pg, err = pgserver.Start(context.Background(), pgserver.Options{Dir: filepath.Join(dir, "postgres"),
		BuffersMB: defaultBuffersMB})
	if err != nil {
		return err
	}
	return h.emptyAll()
}

// begin calls open, and makes the history.
func (h *history) begin(dir string) error {
	if err := h.open(dir); err != nil {
		return err
	}
	if err := h.start("varve.backup.interval.ms=0"); err != nil {
		return err
	}

	h.idleMB = rssMB(h.broker.Pid())
	if err := h.createTopics(); err != nil {
		return err
	}
	h.emptyMB = rssMB(h.broker.Pid())
	if err := h.commit(h.topics, 1); err != nil {
		return err
	}

	fmt.Printf("making %d segments\n", h.opt.segments)
	if err := h.stop(); err != nil {
		return err
	}
	if err := h.generate(append([]*aged.Topic{h.forked}, h.topics...)...); err != nil {
		return err
	}

	if err := h.start("varve.backup.interval.ms=1000"); err != nil {
		return err
	}
	return errors.Join(h.awaitCheckpoint(0), h.stop())
}

// generate adds the topics' histories without checks, which would take most of the time. This database only gives its
// rows to a backup: the measures run on a restored one, which has every constraint.
func (h *history) generate(topics ...*aged.Topic) error {
	err := h.sql(`ALTER TABLE remote_segment DROP CONSTRAINT remote_segment_no_overlap,
		DROP CONSTRAINT remote_segment_pkey CASCADE, SET UNLOGGED`)
	if err != nil {
		return err
	}
	if err := aged.Generate(context.Background(), h.database(), h.store.objects, topics...); err != nil {
		return err
	}
	return h.sql(`ALTER TABLE remote_segment ADD PRIMARY KEY (segment_id)`)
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

// createTopics makes the topics without segments.
func (h *history) createTopics() error {
	create := func(t *aged.Topic, partitions int) error {
		return createTopic(h.broker.Addr, t.Name, partitions, map[string]*string{"retention.ms": text("-1")})
	}
	for i := range historyTopics {
		h.topics = append(h.topics, &aged.Topic{Name: fmt.Sprint("history-", i),
			Segments: h.opt.segments / h.opt.partitions, LateEvery: lateEvery})
		if err := create(h.topics[i], h.opt.partitions/historyTopics); err != nil {
			return err
		}
	}
	h.forked = &aged.Topic{Name: forkedTopic, Segments: h.opt.forkGiB/forkPartitions + 2}
	return create(h.forked, forkPartitions)
}

// emptyAll leaves neither a broker, nor its disk, nor a row in Postgres.
func (h *history) emptyAll() error {
	if err := h.kill(); err != nil {
		return err
	}
	if err := os.RemoveAll(filepath.Join(h.dir, "log")); err != nil {
		return err
	}
	err := execSQL(h.pg.URL(), `DROP DATABASE IF EXISTS history WITH (FORCE)`, `CREATE DATABASE history`)
	if err != nil {
		return err
	}
	return h.configure()
}

// database returns the URL of the cluster's database.
func (h *history) database() string { return strings.Replace(h.pg.URL(), "/varve?", "/history?", 1) }

func (h *history) config() string { return filepath.Join(h.dir, "varve.properties") }

// configure writes the broker's configuration, with settings as key=value.
func (h *history) configure(settings ...string) error {
	return h.configureBroker(1, h.config(), settings...)
}

// configureBroker writes the configuration of a broker whose logs are beside that file.
func (h *history) configureBroker(id int, file string, settings ...string) error {
	lines := append([]string{fmt.Sprint("node.id=", id), "listeners=PLAINTEXT://127.0.0.1:0",
		"varve.http.listen=127.0.0.1:0", "log.dirs=" + filepath.Join(filepath.Dir(file), "log"),
		"varve.metadata.url=" + h.database(), "varve.bucket.url=" + h.store.url(),
		"varve.console.local.enable=true"}, settings...)
	return os.WriteFile(file, []byte(strings.Join(lines, "\n")), 0o600)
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

func (h *history) sql(statements ...string) error { return execSQL(h.database(), statements...) }

// execSQL runs statements, each in a transaction of its own.
func execSQL(url string, statements ...string) error {
	for _, s := range statements {
		if err := testpg.TryExec(context.Background(), url, s); err != nil {
			return err
		}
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
func (h *history) commit(topics []*aged.Topic, round int) error {
	return h.admin(func(ctx context.Context, adm *kadm.Client) error {
		for _, t := range topics {
			var offsets kadm.Offsets
			for p := range h.opt.partitions / historyTopics {
				offsets.AddOffset(t.Name, int32(p), int64(round*p*7919%middleRecord), -1)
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

// A usage is how many seconds of CPU the broker and Postgres have used.
type usage struct{ broker, postgres float64 }

// used returns what was used until now. Connections to Postgres that have ended count, too.
func (h *history) used() (u usage) {
	if h.broker != nil {
		u.broker = cpuSeconds(h.broker.Pid())
	}
	u.postgres = familySeconds(h.pg.Pid())
	return u
}

// usedSince returns what was used since used returned before.
func (h *history) usedSince(before usage) usage {
	now := h.used()
	return usage{now.broker - before.broker, now.postgres - before.postgres}
}
