//go:build e2e

package tables

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/test/testcluster"
	"varve/internal/test/testenv"
	"varve/internal/test/testminio"
	"varve/internal/test/testpg"
	_ "varve/tiering/s3" // for the in-process broker on MinIO
)

// A scene is three brokers with all topics.
type scene struct {
	shell
	*testcluster.Cluster
	names   []string
	written int
	columns map[string]row // by value
}

// TestSameRowsAsAConsumer takes tables of every format through all that can happen to their topics.
func TestSameRowsAsAConsumer(t *testing.T) {
	t.Parallel()
	s := startScene(t)

	s.write(0)
	s.awaitOnlyInBucket()
	for _, tp := range topics {
		s.varve("topic", "alter-config", tp.name, "--set", "varve.table.enable=true")
	}
	s.write(0)
	s.awaitTables()
	for id := range 3 {
		s.write(1 - id%2)
		s.Broker(id + 1).Kill(t)
		s.Broker(id + 1).Start(t)
	}
	s.compare("after schema changes and killed brokers", 5*30)

	// With an older backup the restore could not tell that the last transaction is whole.
	s.AwaitBackup(t)
	beforeErasure := time.Now().UTC().Format(time.RFC3339Nano)
	s.erase("customer-7")
	s.compare("after an erasure", 5*27)

	// The backup names files that the erasure has deleted.
	s.awaitOnlyInBucket()
	s.KillAll(t)
	testpg.Exec(t, s.Postgres.URL(), "DROP SCHEMA public CASCADE; CREATE SCHEMA public")
	for id := range 3 {
		s.must(os.RemoveAll(s.LogDir(id + 1)))
	}
	s.varve("restore", "--config", s.config(), "--disks-lost", "--wait", "0", "--until", beforeErasure)
	s.StartAll(t)
	s.write(1)
	s.compare("after a restore", 5*27+30)
}

func startScene(t *testing.T) *scene {
	s := &scene{shell: newShell(t), columns: map[string]row{}}
	options := []testcluster.ClusterOption{testcluster.Set("varve.registry.listen", "127.0.0.1:0"),
		testcluster.Set("varve.console.local.enable", "true"), testcluster.Set("varve.backup.interval.ms", "1000"),
		testcluster.Disable("varve.tail.interval.ms", "an erasure would wait minutes for the tail's objects")}
	if testenv.IsAll() {
		store := testminio.Start(t)
		store.Bucket(t, "lake")
		options = append(options, testcluster.MinIO(store, "lake"))
		s.env = append(s.env, "AWS_ACCESS_KEY_ID="+store.AccessKey, "AWS_SECRET_ACCESS_KEY="+store.SecretKey)
	}
	s.Cluster = testcluster.StartCluster(t, t.TempDir(), 3, options...)
	s.env = append(s.env, "VARVE_BROKERS="+s.Bootstrap())
	for _, tp := range topics {
		s.names = append(s.names, tp.name)
		s.varve("topic", "create", tp.name, "-p", "3", "-c", "varve.upload.max.age.ms=1000",
			"-c", "local.retention.ms=1000", "-c", "varve.table.commit.interval.ms=200",
			"-c", fmt.Sprint("varve.table.json.infer=", tp.infer))
	}
	return s
}

func (s *scene) config() string { return filepath.Join(s.Dir, "broker-1", "varve.properties") }

func (s *scene) connect(options ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(strings.Split(s.Bootstrap(), ",")...),
		kgo.MetadataMinAge(100*time.Millisecond))...)
	s.must(err)
	return client
}

// write aborts one transaction over all topics, and commits another.
func (s *scene) write(version int) {
	client := s.connect(kgo.TransactionalID("writer"))
	defer client.Close()
	for _, end := range []kgo.TransactionEndTry{kgo.TryAbort, kgo.TryCommit} {
		var records []*kgo.Record
		for _, tp := range topics {
			records = append(records, s.records(tp, tp.versions[version])...)
		}
		s.must(client.BeginTransaction())
		s.must(client.ProduceSync(s.ctx, records...).FirstErr())
		s.must(client.EndTransaction(s.ctx, end))
	}
}

// awaitEnds returns the end offsets once list returns the same.
func (s *scene) awaitEnds(list listOffsets) (ends kadm.ListedOffsets) {
	admin := kadm.NewClient(s.connect())
	defer admin.Close()
	testcluster.Eventually(s.t, timeout, func() error {
		others, listErr := list(admin, s.ctx, s.names...)
		var err error
		ends, err = admin.ListEndOffsets(s.ctx, s.names...)
		ends.Each(func(end kadm.ListedOffset) {
			if other, _ := others.Lookup(end.Topic, end.Partition); other.Offset != end.Offset {
				err = fmt.Errorf("%+v is not at %d", other, end.Offset)
			}
		})
		return errors.Join(err, listErr, ends.Error())
	})
	return ends
}

type listOffsets func(*kadm.Client, context.Context, ...string) (kadm.ListedOffsets, error)

func (s *scene) awaitOnlyInBucket() { s.awaitEnds((*kadm.Client).ListLocalLogStartOffsets) }

// awaitTables returns the end offsets once all markers are written, and the tables have got there.
func (s *scene) awaitTables() kadm.ListedOffsets {
	ends := s.awaitEnds((*kadm.Client).ListCommittedOffsets)
	for _, name := range s.names {
		s.varve("table", "describe", name, "--wait", "--timeout", timeout.String())
	}
	return ends
}

func (s *scene) erase(key string) {
	eraseQuickly(s.shell, s.Postgres.URL(), s.config(), key, s.names...)
}

// eraseQuickly returns the receipts.
func eraseQuickly(s shell, databaseURL, config, key string, topics ...string) string {
	ended, receipts := make(chan error, len(topics)), make([]string, len(topics))
	for i, name := range topics {
		go func() {
			var err error
			receipts[i], err = s.run("", testcluster.Binary(s.t), "topic", "erase", name, "--key", key,
				"--config", config)
			ended <- err
		}()
	}
	// Replaced objects would stay for minutes, and uploads of the killed brokers for hours.
	database := testpg.Connect(s.t, databaseURL)
	testcluster.Eventually(s.t, 3*timeout, func() error {
		database.Exec(s.t, `UPDATE remote_segment SET changed_at = now() - interval '5 hours'
			WHERE state = 2 OR state = 0 AND changed_at < now() - interval '10 seconds'`)
		database.Exec(s.t, `UPDATE iceberg_object
			SET changed_at = now() - interval '5 hours', delete_at = now() - interval '1 hour'
			WHERE state = 4 OR state = 0 AND changed_at < now() - interval '10 seconds'`)
		if len(ended) < len(topics) {
			return errors.New("the erasures go on")
		}
		return nil
	})
	for range topics {
		s.must(<-ended)
	}
	return strings.Join(receipts, "")
}

// consume returns the rows of the committed records below ends, by topic.
func (s *scene) consume(ends kadm.ListedOffsets) map[string][]row {
	client := s.connect(kgo.ConsumeTopics(s.names...), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.KeepControlRecords())
	defer client.Close()
	rows := map[string][]row{}
	for unfinished := 3 * len(ends); unfinished > 0; {
		fetches := client.PollFetches(s.ctx)
		s.must(fetches.Err())
		for _, r := range fetches.Records() {
			if !r.Attrs.IsControl() {
				rows[r.Topic] = append(rows[r.Topic], s.rowOf(r))
			}
			if r.Offset == ends[r.Topic][r.Partition].Offset-1 {
				unfinished--
			}
		}
	}
	return rows
}

// compare wants the consumer to get n records of each topic, and every engine the same.
func (s *scene) compare(when string, n int) {
	want := s.consume(s.awaitTables())
	for _, engine := range engines() {
		got, err := s.query(engine, s.names...)
		if err != nil {
			s.t.Errorf("%s: %v", when, err)
			continue
		}
		for _, name := range s.names {
			missing, extra := s.without(want[name], got[name]), s.without(got[name], want[name])
			if len(want[name]) != n || len(missing)+len(extra) > 0 {
				s.t.Errorf("%s, %s of %s: %d records, want %d\n%d missing: %s\n%d extra: %s", when, engine, name,
					len(want[name]), n, len(missing), missing[:min(2, len(missing))],
					len(extra), extra[:min(2, len(extra))])
			}
		}
	}
}

// without subtracts multisets of rows, whatever the text of their errors.
func (s *scene) without(a, b []row) (rest []string) {
	encode := func(r row) string {
		if r["kafka_error"] != nil {
			r["kafka_error"] = true
		}
		text, err := json.Marshal(r)
		s.must(err)
		return string(text)
	}
	counts := map[string]int{}
	for _, r := range b {
		counts[encode(r)]++
	}
	for _, r := range a {
		text := encode(r)
		if counts[text]--; counts[text] < 0 {
			rest = append(rest, text)
		}
	}
	slices.Sort(rest)
	return rest
}
