package scenario

import (
	"encoding/json"
	"fmt"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/admin/erase"
	"varve/internal/test/testcli"
	"varve/internal/test/testcluster"
	"varve/internal/test/testcluster/inprocess"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
	"varve/tiering/buckettest"
)

// startErasable starts a broker whose topic flights has a record for each key.
func startErasable(t *testing.T, bucket testcluster.ClusterOption,
	keys ...string) (*testcluster.Cluster, *kgo.Client) {
	t.Helper()
	c := testcluster.New(t, inprocess.Run(inprocess.NoDeleteGrace), testcluster.Brokers(1), bucket,
		testcluster.Settings("varve.api.erase.enable=true", "remote.log.manager.task.interval.ms=50",
			"varve.metadata.standby.lag.ms=0", "varve.console.local.enable=true"))
	client := newClient(t, c.Bootstrap(), kgo.DefaultProduceTopic("flights"), kgo.UnknownTopicRetries(-1),
		kgo.ProducerBatchCompression(kgo.NoCompression()))
	_, err := kadm.NewClient(client).CreateTopic(t.Context(), 1, 1, nil, "flights")
	check(t, err)
	for _, key := range keys {
		check(t, client.ProduceSync(t.Context(), kgo.KeyStringRecord(key, "value")).FirstErr())
	}
	return c, client
}

// eraseRoutes returns the flags of each way to connect.
func eraseRoutes(c *testcluster.Cluster) [][]string {
	return [][]string{{"--config", c.ConfigFile(1)}, {"--url", c.DatabaseURL()},
		{"--admin-url", "http://" + c.Broker(1).HTTP}}
}

// eraseReceipt runs varve topic erase, whose status and receipt have to agree with complete.
func eraseReceipt(t *testing.T, complete bool, route []string, args ...string) (r erase.Receipt) {
	t.Helper()
	var out, progress testcli.Transcript
	err := testcli.Execute(t.Context(), t, nil, &out, &progress,
		slices.Concat(words("topic erase flights --format json"), args, route)...)
	if json.Unmarshal([]byte(out.Said()), &r) != nil || (err == nil) != complete || r.Complete != complete {
		t.Fatalf("with %s: %v, want complete=%t\n%s%s", route[0], err, complete, progress.Said(), out.Said())
	}
	return r
}

func TestEraseAfterAStartWithoutTheBucket(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	var down atomic.Bool
	store := buckettest.Kind{Versioning: "Enabled", Refuse: func(*http.Request) *buckettest.Answer {
		if down.Load() {
			return &buckettest.Answer{Status: http.StatusServiceUnavailable, Code: "ServiceUnavailable"}
		}
		return nil
	}}.NewStore()
	keys := []string{"customer-alice", "customer-bob", "customer-carol"}
	c, client := startErasable(t, testcluster.MockBucket(store), append(keys, "bystander")...)
	eventually(t, func() error {
		if found := store.VersionsWith("bystander"); found == nil {
			return fmt.Errorf("no tail object among %q has the last record", store.Keys())
		}
		return nil
	})
	_, err := kadm.NewClient(client).AlterTopicConfigs(t.Context(),
		[]kadm.AlterConfig{{Name: "varve.upload.max.age.ms", Value: new("100")}}, "flights")
	check(t, err)
	awaitTiered(t, client, 4)

	c.StopAll(t)
	down.Store(true)
	c.StartAll(t)
	if log := c.Broker(1).LogText(t); !strings.Contains(log, "starting without it") {
		t.Fatalf("the broker has reached the bucket:\n%s", log)
	}
	down.Store(false)

	for i, route := range eraseRoutes(c) {
		if found := store.VersionsWith(keys[i]); len(found) < 2 {
			t.Fatalf("want a segment and a tail object with %s: %q", keys[i], found)
		}
		eraseReceipt(t, true, route, "--key", keys[i])
		if found := store.VersionsWith(keys[i]); found != nil {
			t.Errorf("with %s, the key stays in %q", route[0], found)
		}
	}
}

func TestReceiptIsTheSameOnEveryRoute(t *testing.T) {
	testenv.All(t)
	t.Parallel()
	for name, bucket := range map[string]testcluster.ClusterOption{
		"directory": testcluster.Options(),
		"versioned": testcluster.MockBucket(buckettest.Kind{Versioning: "Enabled"}.NewStore()),
		"none":      testcluster.Set("varve.bucket.url", ""),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c, _ := startErasable(t, bucket, "alice")
			routes := eraseRoutes(c)
			id := eraseReceipt(t, true, routes[0], "--key", "alice").ID.String()
			compare := func(complete bool) {
				want := eraseReceipt(t, complete, routes[0], "--receipt", id)
				if !strings.Contains(fmt.Sprint(want.NotChecked), "multipart") {
					t.Errorf("not checked: %v", want.NotChecked)
				}
				for _, route := range routes[1:] {
					if got := eraseReceipt(t, complete, route, "--receipt", id); !reflect.DeepEqual(got, want) {
						t.Errorf("with %s: %+v, want %+v", route[0], got, want)
					}
				}
			}
			compare(true)

			// This is what an earlier release records after a start without the bucket.
			testpg.Connect(t, c.DatabaseURL()).Exec(t, `UPDATE erasure_partition SET versions = DEFAULT`)
			compare(false)

			// An upgraded broker vouches for it only if there can be no versions.
			c.StopAll(t)
			c.StartAll(t)
			routes = eraseRoutes(c)
			compare(name != "versioned")
		})
	}
}
