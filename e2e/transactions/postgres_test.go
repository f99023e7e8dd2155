//go:build e2e

package transactions

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/test/testcluster"
)

// TestPostgresForgets: a standby of Postgres takes over that lacks what happened to a transaction
// since Postgres was saved. Whatever clients were told stays true.
func TestPostgresForgets(t *testing.T) {
	cluster := testcluster.StartCluster(t, t.TempDir(), 3, testcluster.Set("varve.metadata.standby.lag.ms", "60000"))
	for _, story := range []struct {
		name string
		// before and after are what the producer does before the standby takes over, and after.
		before, after []string
		killed        bool // the coordinator dies when Postgres has been saved, and comes back with the standby
	}{
		{"the offsets", []string{"begin", "produce x", "offset 10"}, []string{"commit"}, false},
		{"the decision", []string{"begin", "produce x", "offset 10", "commit"}, nil, false},
		{"a decision of another coordinator", []string{"begin", "produce x", "offset 10", "commit"}, nil, true},
	} {
		t.Run(story.name, func(t *testing.T) {
			name := fmt.Sprintf("t%d", len(t.Name()))
			makeTopic(t, cluster, name, 1)
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			client := newClient(t, cluster, kgo.TransactionalID(name), kgo.DefaultProduceTopic(name))
			commit(ctx, t, client, "before")

			cluster.Postgres.Save()
			victim := cluster.Broker(coordinatorOf(ctx, t, client, name))
			if story.killed {
				victim.Kill(t)
			}
			producer := performer{client: client, name: name}
			for _, order := range story.before {
				if err := producer.obey(order); err != nil {
					t.Fatalf("%s: %v", order, err)
				}
			}
			cluster.Postgres.FailOver()
			if story.killed {
				victim.Start(t)
			}
			for _, order := range story.after {
				if err := producer.obey(order); err != nil {
					t.Fatalf("%s: %v", order, err)
				}
			}

			other := newClient(t, cluster, kgo.TransactionalID(name), kgo.DefaultProduceTopic(name))
			commit(ctx, t, other, "end")
			want := []string{"before", "x", "end"}
			if seen := readUntil(ctx, t, cluster, name, "end"); !slices.Equal(seen, want) {
				t.Errorf("readers of committed records see %v, want %v", seen, want)
			}
			offsets, err := kadm.NewClient(client).FetchOffsets(ctx, name)
			if err != nil {
				t.Fatal(err)
			}
			if o, _ := offsets.Lookup(name, 0); o.At != 10 {
				t.Errorf("the group has offset %d, and 10 was committed", o.At)
			}
		})
	}
}

// coordinatorOf returns the broker that coordinates a transactional id.
func coordinatorOf(ctx context.Context, t *testing.T, client *kgo.Client, id string) int {
	t.Helper()
	found := kadm.NewClient(client).FindTxnCoordinators(ctx, id)[id]
	if found.Err != nil {
		t.Fatal(found.Err)
	}
	return int(found.NodeID)
}
