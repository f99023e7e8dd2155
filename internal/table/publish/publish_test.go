package publish

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/uuid"

	"varve/internal/base/jobs"
	"varve/internal/table"
	"varve/internal/table/glue"
	"varve/internal/table/iceberg"
	"varve/internal/test/testcloud"
	"varve/metadata"
)

func TestMain(m *testing.M) {
	for name, value := range map[string]string{"AWS_EC2_METADATA_DISABLED": "true", "AWS_ACCESS_KEY_ID": "key",
		"AWS_SECRET_ACCESS_KEY": "secret", "AWS_PROFILE": ""} {
		if err := os.Setenv(name, value); err != nil {
			panic(err)
		}
	}
	m.Run()
}

const location = "s3://logs/p/"

// A rig is the only broker of a cluster, with the tables in memory.
type rig struct {
	*Publisher
	t     *testing.T
	glue  *testcloud.Glue
	image *metadata.Image
	now   time.Time
	owner error
	log   strings.Builder

	lock   sync.Mutex
	tables []table.Table
	errors map[string]string // by topic
}

func newRig(t *testing.T) *rig {
	t.Parallel()
	r := &rig{t: t, glue: testcloud.StartGlue(t), now: time.Unix(1e9, 0), errors: map[string]string{},
		image: &metadata.Image{ClusterID: uuid.New()}}
	r.connect(r.glue.URL)
	return r
}

func (r *rig) connect(url string) {
	address, err := glue.ParseURL(url, location)
	r.check(err)
	client, err := glue.New(r.t.Context(), address)
	r.check(err)
	r.t.Cleanup(client.Close)

	r.Publisher = New(Config{Self: metadata.NoBroker, Catalog: client, Store: r, List: r.list,
		Image:      func() *metadata.Image { return r.image },
		Location:   func() (iceberg.Location, error) { return location, nil },
		CheckOwner: func(context.Context) error { return r.owner },
		Now:        func() time.Time { return r.now },
		Logger:     slog.New(slog.NewTextHandler(&r.log, nil))})
}

func (r *rig) check(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

func (r *rig) list(context.Context) ([]table.Table, error) {
	r.lock.Lock()
	defer r.lock.Unlock()
	return slices.Clone(r.tables), nil
}

func (r *rig) Get(ctx context.Context, like table.Table) (table.Table, error) {
	tables, _ := r.list(ctx)
	for _, t := range tables {
		if slotOf(&t) == slotOf(&like) {
			return t, nil
		}
	}
	return table.Table{}, table.ErrNotFound
}

func (r *rig) ReportError(_ context.Context, t table.Table, _, message string) error {
	r.lock.Lock()
	defer r.lock.Unlock()
	r.errors[t.TopicName] = message
	return nil
}

// add returns the index of a new table, whose metadata file is named after it.
func (r *rig) add(topic string) int {
	r.tables = append(r.tables, table.Table{ID: uuid.New(), Topic: uuid.New(), TopicName: topic, MetadataKey: topic,
		Schema: table.BaseSchema()})
	return len(r.tables) - 1
}

func (r *rig) commit(i int, key string) {
	r.lock.Lock()
	defer r.lock.Unlock()
	r.tables[i].MetadataKey = key
}

func (r *rig) publish() error {
	r.running.EndBackoff()
	return r.Publish(r.t.Context())
}

func (r *rig) wantEntry(name, key string) {
	r.t.Helper()
	if got := r.glue.Table(name).Parameters[metadataParameter]; got != location+key {
		r.t.Fatalf("%s points to %q, want %s", name, got, key)
	}
}

func (r *rig) wantFailure(topic, text string) {
	r.t.Helper()
	if err := r.publish(); err == nil || !strings.Contains(r.errors[topic], text) || r.Failing() != 1 {
		r.t.Fatalf("%v; %d fail, with %q, want %q", err, r.Failing(), r.errors, text)
	}
}

func (r *rig) wantCalls(want ...string) {
	r.t.Helper()
	if got := r.glue.TakeCalls(); !slices.Equal(got, want) {
		r.t.Fatalf("Glue has got %v, want %v", got, want)
	}
}

func TestRequestsFollowChanges(t *testing.T) {
	r := newRig(t)
	orders := r.add("orders")
	r.check(r.publish())
	r.wantCalls("GetTable", "CreateTable")
	r.check(r.publish())
	r.wantCalls()

	r.commit(orders, "second")
	r.check(r.publish())
	r.wantCalls("GetTable", "UpdateTable")
	r.wantEntry("orders", "second")

	r.now = r.now.Add(recheckAfter)
	r.check(r.publish())
	r.wantCalls("GetTable")
	if n := r.glue.Archived(); n > 0 {
		t.Errorf("%d versions are archived", n)
	}
}

func TestATableThatIsNotServedKeepsItsEntry(t *testing.T) {
	r := newRig(t)
	orders := r.add("orders")
	r.check(r.publish())

	r.commit(orders, "unchecked")
	r.tables[orders].Unchecked = true
	r.check(r.publish())
	r.check(r.Unpublish(t.Context()))
	r.wantEntry("orders", "orders")
}

func TestAFormerCommitterDoesNotMoveTheEntryBack(t *testing.T) {
	for _, overtakenAt := range []string{"GetTable", "UpdateTable"} {
		t.Run(overtakenAt, func(t *testing.T) {
			r := newRig(t)
			orders := r.add("orders")
			r.check(r.publish())
			r.commit(orders, "second")

			r.glue.Before(func(operation string) string {
				if operation == overtakenAt {
					r.glue.Before(nil)
					r.commit(orders, "third")
					entry := r.glue.Table("orders")
					entry.Parameters[metadataParameter] = location + "third"
					entry.Parameters[sentParameter] = location + "third"
					r.glue.Put(entry)
				}
				return ""
			})
			r.check(r.publish())
			r.wantEntry("orders", "third")
		})
	}
}

func TestAClusterThatWasRestoredElsewhereChangesNothing(t *testing.T) {
	r := newRig(t)
	orders, gone := r.add("orders"), r.add("gone")
	r.check(r.publish())

	r.owner = errors.New("the bucket is another cluster's")
	r.commit(orders, "second")
	r.tables[gone].Deleted = true
	r.wantFailure("orders", "another cluster's")
	if err := r.Unpublish(t.Context()); !errors.Is(err, r.owner) {
		t.Error(err)
	}
	r.wantEntry("orders", "orders")
	r.wantEntry("gone", "gone")
}

func TestEntriesOfOthersStay(t *testing.T) {
	r := newRig(t)
	r.glue.Put(testcloud.GlueTable{Name: "theirs"})
	r.add("orders")
	r.check(r.publish())

	r.image = &metadata.Image{ClusterID: uuid.New()} // a clone has the same topics
	r.connect(r.glue.URL)
	r.commit(0, "of the clone")
	r.wantFailure("orders", "not this cluster's")

	r.tables = nil
	r.check(r.Unpublish(t.Context()))
	r.wantEntry("orders", "orders")
	if names := r.glue.Names(); len(names) != 2 {
		t.Error(names)
	}
}

func TestAForeignCommitIsOverwrittenAndCommentsStay(t *testing.T) {
	r := newRig(t)
	r.add("orders")
	r.check(r.publish())

	entry := r.glue.Table("orders")
	entry.Description = "all orders"
	entry.Parameters["team"] = "shop"
	entry.Parameters[metadataParameter] = "s3://elsewhere"
	entry.StorageDescriptor = []byte(`{"Columns":[{"Name":"kafka_offset","Comment":"unique"}]}`)
	r.glue.Put(entry)

	r.now = r.now.Add(recheckAfter)
	r.check(r.publish())
	r.wantEntry("orders", "orders")
	entry = r.glue.Table("orders")
	if entry.Description != "all orders" || entry.Parameters["team"] != "shop" ||
		!strings.Contains(string(entry.StorageDescriptor), "unique") ||
		!strings.Contains(r.log.String(), "overwritten") {
		t.Errorf("%+v\n%s", entry, &r.log)
	}
}

func TestTheFirstTopicKeepsAName(t *testing.T) {
	r := newRig(t)
	first := r.add("a.b")
	r.check(r.publish())
	r.add("A-b")
	r.wantFailure("A-b", "another topic's table")
	r.wantEntry("a_b", "a.b")

	r.tables[first].Deleted = true
	r.check(r.publish())
	r.check(r.Unpublish(t.Context()))
	r.wantEntry("a_b", "A-b")
}

func TestFailuresAreReportedUntilTheyEnd(t *testing.T) {
	r := newRig(t)
	r.add("orders")
	r.connect(strings.Replace(r.glue.URL, testcloud.GlueDatabase, "other", 1))
	r.wantFailure("orders", "create the database other")

	r.connect(r.glue.URL)
	r.glue.Before(func(string) string { return "AccessDeniedException" })
	r.wantFailure("orders", "glue:GetTable: AccessDeniedException")

	r.glue.Before(nil)
	r.check(r.publish())
	if r.errors["orders"] != "" || r.Failing() > 0 {
		t.Error(r.errors)
	}
}

func TestEntriesGoWithTheirTables(t *testing.T) {
	r := newRig(t)
	r.add("a")
	deleted, renamed := r.add("b"), r.add("c")
	r.check(r.publish())
	r.check(r.Unpublish(t.Context()))
	r.glue.TakeCalls()
	r.check(r.Unpublish(t.Context()))
	r.wantCalls()

	r.tables[deleted].Deleted = true
	r.tables[renamed].TopicName = "d"
	r.check(r.publish())
	r.image.PendingRestore = &metadata.PendingRestore{}
	if err := r.Unpublish(t.Context()); !errors.Is(err, jobs.ErrSkipped) || len(r.glue.Names()) != 4 {
		t.Fatal(err, r.glue.Names())
	}

	r.image.PendingRestore = nil
	r.check(r.Unpublish(t.Context()))
	if names := r.glue.Names(); !slices.Equal(names, []string{"a", "d"}) {
		t.Fatal(names)
	}

	r.tables[deleted].Deleted = false
	r.check(r.publish())
	r.wantEntry("b", "b")
}

func TestATopicThatReturnsDuringTheSweepKeepsItsEntry(t *testing.T) {
	r := newRig(t)
	orders := r.add("orders")
	r.check(r.publish())

	r.tables[orders].Deleted = true
	r.glue.Before(func(string) string {
		r.lock.Lock()
		defer r.lock.Unlock()
		r.tables[orders].Deleted = false
		return ""
	})
	r.check(r.Unpublish(t.Context()))
	r.wantEntry("orders", "orders")
}
