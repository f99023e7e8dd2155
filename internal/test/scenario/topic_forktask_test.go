package scenario

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/admin"
	"varve/internal/admin/fork"
	"varve/internal/client/kafkaops"
	"varve/internal/config"
	"varve/internal/store/postgres"
	"varve/internal/test/testcli"
	"varve/internal/test/testenv"
	"varve/internal/test/testfault"
	"varve/metadata"
	"varve/security"
)

// withoutDelete is a caller who may do all but DELETE.
type withoutDelete struct{ admin.Superuser }

var errNoDelete = errors.New("lacks the right DELETE")

func (withoutDelete) Require(operation kmsg.ACLOperation, _ security.Resource) error {
	if operation == kmsg.ACLOperationDelete {
		return errNoDelete
	}
	return nil
}

// TestRecordsAreRemovedDuringAFork: DeleteRecords comes before each write of a fork. The owner of
// the fork could restore what it shares of these records. So only who may do that gets a fork.
func TestRecordsAreRemovedDuringAFork(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	c := newFaultCluster(t)
	c.Create(t, "payments", 1)
	c.Upload(t, "payments", 0, 3)
	rewind := c.Mark(t)
	cfg, err := config.NewBroker(map[string]string{"varve.bucket.url": "file:///in-memory"})
	if err != nil {
		t.Fatal(err)
	}

	fork := func(t *testing.T, p *testfault.Process, who admin.Caller) error {
		rewind(t)
		return p.RunWithStore(t, c.URL, func(ctx context.Context, store *postgres.Store) error {
			service := &admin.Service{Config: cfg, Store: store}
			_, err := service.Fork(context.WithValue(ctx, testcli.BucketKey{}, p.Bucket(c.Bucket)), who,
				fork.Request{Topic: "payments", As: "check", Ends: map[int32]int64{0: 25}}, nil)
			return err
		}, func() {
			l := c.Lead(t, "payments", 0)
			if _, err := c.Store.RaiseLogStart(t.Context(), l.TopicPartition, 1, l.Epoch, 10); err != nil {
				t.Fatal(err)
			}
		})
	}
	const (
		untouched = "check: 0-25; payments: 0-30"
		payments  = "payments: 10-30 (removed 0-10)"
		without   = "check: 10-25; " + payments // the command has seen the new log start
		with      = "check: 10-25 (removed 0-10); " + payments
	)

	t.Run("a reader", func(t *testing.T) {
		testfault.Each(t, []testfault.Kind{testfault.Stalled}, func(t *testing.T, p *testfault.Process) {
			err := fork(t, p, withoutDelete{})
			if refused := c.Want(t, untouched, without, payments) == payments; refused != errors.Is(err, errNoDelete) {
				t.Errorf("refused: %v, and the command returns %v", refused, err)
			}
		})
	})
	t.Run("an operator", func(t *testing.T) {
		testfault.Each(t, []testfault.Kind{testfault.Stalled}, func(t *testing.T, p *testfault.Process) {
			if err := fork(t, p, admin.Superuser{}); err != nil {
				t.Error(err)
			}
			c.Want(t, untouched, without, with)
		})
	})
}

// TestAForkAtAMinute: the time has neither seconds nor a zone, and lies within a compressed batch.
func TestAForkAtAMinute(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	c := newFaultCluster(t)
	c.Create(t, "payments", 1)
	if err := c.Store.CommitSegment(t.Context(), c.BeginUpload(t, c.Lead(t, "payments", 0), 0, 5), 0); err != nil {
		t.Fatal(err)
	}
	c.Upload(t, "payments", 0, 4)

	// The record at offset 40 is of 22:14:00 UTC.
	for _, at := range []string{"2023-11-14T22:14:00", "2023-11-14T22:14Z", "2023-11-14T23:14+01:00"} {
		if got, err := kafkaops.ParseTime(at, time.Now()); err != nil || !got.Equal(testfault.Stamp(40)) {
			t.Errorf("%s is %s, %v", at, got.Format(time.RFC3339), err)
		}
	}
	typedCommand("topic fork payments check --at 2023-11-14T22:14").mustRun(t, c)
	c.Want(t, "check: 0-40; payments: 0-45")
}

// TestWhatCannotBeForked: the command says why, and makes no topic.
func TestWhatCannotBeForked(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	c := newFaultCluster(t)
	c.Create(t, "payments", 1)
	c.Upload(t, "payments", 0, 1)
	refused := func(command typedCommand, why string) {
		t.Helper()
		wantError(t, command.run(t.Context(), c.URL, c.Bucket), why)
		c.Want(t, "payments: 0-10")
	}
	refused("topic fork orders check", "there is no topic orders")
	refused("topic fork payments check --offset 1:5", "has no partition 1")
	refused("topic fork payments check --at 2001-01-01T00:00", "has no records before that")

	setOnPayments(t, c, "cleanup.policy", "compact")
	refused("topic fork payments check --offset 0:5", "broker 1 runs a version without feature level 2")
	setOnPayments(t, c, "remote.storage.enable", "false")
	refused("topic fork payments check", "the bucket gets no copy of it")
}

// setOnPayments changes a setting of topic payments.
func setOnPayments(t *testing.T, c *testfault.Cluster, name, value string) {
	t.Helper()
	err := c.Store.AlterConfigs(t.Context(), metadata.ConfigResource{Topic: "payments", Broker: metadata.NoBroker},
		[]metadata.ConfigEdit{{Name: name, Value: &value}}, false)
	if err != nil {
		t.Fatal(err)
	}
}
