package aged_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/base/jobs"
	"varve/internal/test/aged"
	"varve/internal/test/testcloud"
	"varve/internal/test/testcluster"
	"varve/internal/test/testpg"
	"varve/internal/test/testwait"
)

const fileSegments = 4 // how many segments a table file covers

// A survey measures one cluster.
type survey struct {
	*cluster
	orders    *aged.Topic
	scans     *testpg.ScanLog
	runs      map[string][]run // by job, command or page
	succeeded map[string]bool  // jobs
	round     int
	tableRows map[string]int
}

type run struct {
	scans            []testpg.Scan
	requests, listed int
}

// newSurvey prepares a cluster with a topic and its table, a deleted topic, and a fork of that.
func newSurvey(t *testing.T, scale int) *survey {
	pg, segments := testpg.Server(t), 600*scale
	if scale == 1 { // Postgres prefers to scan small tables, which would raise the limits
		testpg.Exec(t, pg.URL(), `ALTER SYSTEM SET enable_seqscan = off`)
	}
	s := &survey{scans: pg.LogScans(), runs: map[string][]run{}, succeeded: map[string]bool{}}
	s.orders = &aged.Topic{Name: "orders", Segments: segments, Batches: 3, Span: 8 * time.Hour,
		Files: brokers * segments / fileSegments, Writers: brokers}
	s.cluster = start(t, testcluster.Options(testcluster.Postgres(pg), testcluster.Registry(),
		testcluster.Set("varve.backup.drill.interval.ms", "1"),
		testcluster.Set("varve.table.glue.url", testcloud.StartGlue(t).URL)),
		s.orders, &aged.Topic{Name: "deleted", Segments: 100 * scale, Batches: 3})
	s.varve("topic fork deleted fork --at %s --config", time.Now().Add(-9*time.Hour).UTC().Format(time.RFC3339))
	s.varve("topic delete deleted")
	s.awaitReplicas()
	s.plantJobs()

	// A backup reads the last minute's changes again.
	s.sql.Exec(t, `UPDATE remote_segment SET changed_at = changed_at - interval '1 hour'
		WHERE changed_at > now() - interval '1 hour'`)
	// One range of this BRIN index would be half of the young table.
	s.sql.Exec(t, `ALTER INDEX remote_segment_changed SET (pages_per_range = 1)`)
	s.sql.Exec(t, `VACUUM FULL ANALYZE remote_segment`)

	s.change() // first runs may load, or catch up with, all history
	s.sql.Exec(t, `ANALYZE`)
	s.tableRows = s.scans.TableRows()
	return s
}

// measureAll replaces the runs by those of another change.
func (s *survey) measureAll() {
	clear(s.runs)
	s.change()
	for name := range audits {
		s.runJob(name)
	}
	s.read()
	s.damage()
}

// change adds a segment and a table file to each partition, lets the oldest ones expire, and runs all jobs but the
// audits until they have dealt with that.
func (s *survey) change() {
	s.round++
	t, logStart := s.t, s.orders.Offset(s.round*fileSegments)
	var end int64
	var offsets kadm.Offsets
	for p := range int32(brokers) {
		for range 2 { // the second one seals a segment
			r := &kgo.Record{Topic: "orders", Partition: p, Value: make([]byte, 600_000)}
			check(t, s.client.ProduceSync(t.Context(), r).FirstErr())
			end = r.Offset + 1
		}
		offsets.AddOffset("orders", p, s.orders.Offset(s.orders.Segments/2+s.round), -1)
	}
	check(t, s.admin().CommitAllOffsets(t.Context(), "readers", offsets))
	s.varve("topic alter-config orders --set retention.ms=%d", time.Now().UnixMilli()-s.orders.Time(logStart))

	// The garbage of the round before becomes due.
	s.sql.Exec(t, `UPDATE iceberg_object SET delete_at = now() WHERE state = 4`)
	s.sql.Exec(t, `UPDATE remote_segment SET changed_at = changed_at - interval '2 days',
		claimed_until = claimed_until - interval '2 days' WHERE state = 2 AND topic_id = $1`, s.orders.ID)

	testwait.Until(t, timeout, "segments and table follow the log", func() bool {
		done := testpg.Value[bool](t, s.sql, `SELECT
			(SELECT min(base_offset) = $2 AND count(*) FILTER (WHERE end_offset = $3::bigint - 1) = $4
				FROM remote_segment WHERE topic_id = $1 AND state = 1) AND
			(SELECT min(s) = $2 AND count(*) FILTER (WHERE e = $3) = $4
				FROM iceberg_object, unnest(starts, ends) AS r (s, e) WHERE state = 2)`,
			s.orders.ID, logStart, end, brokers)
		for _, name := range s.jobs() { // also once after it is done
			if _, isAudit := audits[name]; !isAudit {
				s.runJob(name)
			}
		}
		return done
	})
}

func (s *survey) jobs() []string { return s.Broker(1).Jobs.Names() }

// runJob runs a job on each broker.
func (s *survey) runJob(name string) {
	for _, b := range s.Brokers() {
		var err error
		r := s.measure(func() { err = b.Jobs.RunOnce(name) })
		if s.runs[name] = append(s.runs[name], r); err == nil {
			s.succeeded[name] = true
		} else if !errors.Is(err, jobs.ErrSkipped) {
			s.t.Logf("job %s: %v", name, err) // it fails the test if it never succeeds
		}
	}
}

func (s *survey) measure(work func()) run {
	s.scans.Skip()
	requests, listed := s.store.Requests.Load(), s.store.Listed.Load()
	work()
	return run{s.scans.Next(), int(s.store.Requests.Load() - requests), int(s.store.Listed.Load() - listed)}
}

// plantJobs registers a job for each way to grow. The test fails unless it finds them.
func (s *survey) plantJobs() {
	session := testpg.Connect(s.t, s.DatabaseURL())
	get := func(query string) {
		s.store.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, "/varve"+query, nil))
	}
	for name, work := range map[string]func(){
		"filter":  func() { session.Exec(s.t, `SELECT FROM iceberg_object WHERE bad_rows > 0`) },
		"nested":  func() { session.Exec(s.t, `DO 'BEGIN PERFORM sum(log_bytes) FROM remote_segment; END'`) },
		"copy":    func() { session.Exec(s.t, `COPY "iceberg_object" ("state") TO STDOUT`) },
		"listing": func() { get("?list-type=2&prefix=p/tables/") },
		"requests": func() {
			for i := range s.orders.Segments / 256 {
				get(fmt.Sprint("/p/", i))
			}
		},
	} {
		job := jobs.Job{Name: "planted-" + name, RunOnce: func(context.Context) error { work(); return nil }}
		for _, b := range s.Brokers() {
			go jobs.NewRunner(jobs.Config{}).Run(jobs.WithManual(s.t.Context(), b.Jobs), job)
			testwait.Until(s.t, timeout, job.Name, func() bool { return slices.Contains(b.Jobs.Names(), job.Name) })
		}
	}
}
