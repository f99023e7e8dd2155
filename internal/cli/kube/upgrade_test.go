package kube

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/config"
	"varve/metadata"
)

// A release is a fake API server and Cluster. e2e/helm has the real ones.
type release struct {
	sync.Mutex
	set         statefulSet
	configMap   struct{ Metadata objectMeta }
	claims      []claim
	image       metadata.Image
	snapshotErr error
	onDrain     func() error
}

func (r *release) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	r.Lock()
	defer r.Unlock()
	if req.Method == http.MethodPatch {
		_ = json.NewDecoder(req.Body).Decode(&r.configMap)
	}
	_, resource, _ := strings.Cut(req.URL.Path, "/logs/")
	_ = json.NewEncoder(w).Encode(object{"statefulsets/v": r.set, "configmaps/v": r.configMap,
		"persistentvolumeclaims": object{"items": r.claims}}[resource])
}

func (r *release) Snapshot(context.Context) (*metadata.Image, *config.Broker, error) {
	cfg, err := config.NewBroker(map[string]string{"default.replication.factor": "3"})
	return &r.image, cfg, errors.Join(err, r.snapshotErr)
}

func (r *release) Drain(_ context.Context, ids []metadata.BrokerID) error {
	for _, id := range ids {
		r.image.Brokers[id].Draining = true
	}
	return r.onDrain()
}

func (r *release) CancelDrain(ctx context.Context, id metadata.BrokerID) error {
	if ctx.Err() == nil {
		r.image.Brokers[id].Draining = false
	}
	return ctx.Err()
}

// newRelease has five pods in three racks. Broker 9 runs outside of it.
func newRelease() *release {
	r := &release{onDrain: func() error { return nil }}
	r.set.Metadata.Name, r.set.Spec.Replicas = "v", 5
	r.image.Brokers = map[metadata.BrokerID]*metadata.Broker{9: {Rack: "0"}}
	r.image.Topics = map[metadata.TopicID]*metadata.Topic{{}: {Name: "t",
		Partitions: []*metadata.Partition{{Replicas: []metadata.BrokerID{2, 3, 4}}}}}
	for id := range metadata.BrokerID(5) {
		r.image.Brokers[id] = &metadata.Broker{Rack: fmt.Sprint(id % 3)}
		c := claim{Metadata: objectMeta{Name: fmt.Sprint("data-v-", id)}}
		c.Spec.Resources.Requests.Storage = "1024Mi"
		r.claims = append(r.claims, c)
	}
	return r
}

// expect runs the hook, and checks a part of its error and which brokers are draining then.
func (r *release) expect(ctx context.Context, t *testing.T, u Upgrade, want string, draining ...metadata.BrokerID) {
	t.Helper()
	server := httptest.NewTLSServer(r)
	defer server.Close()
	u.Namespace, u.StatefulSet, u.VolumeSize = "logs", "v", "1Gi"
	h := Hook{Upgrade: u, API: &Client{path.Base(server.URL), os.DevNull, server.Client()}, Cluster: r,
		Timeout: time.Minute, Out: io.Discard}
	if err := h.Run(ctx); !strings.Contains(fmt.Sprint(err), want) {
		t.Errorf("got %v, want %s", err, want)
	}
	r.Lock()
	defer r.Unlock()
	for id, b := range r.image.Brokers {
		if b.Draining != slices.Contains(draining, id) {
			t.Errorf("broker %d: draining is %t", id, b.Draining)
		}
	}
}

const passes = "<nil>"

func TestScaleInKeepsDurability(t *testing.T) {
	t.Parallel()
	r := newRelease()
	r.expect(t.Context(), t, Upgrade{Replicas: 2, LowDefaults: true}, "would lower")
	r.expect(t.Context(), t, Upgrade{Replicas: 1}, "need 3 brokers, and 2 would remain")
	r.expect(t.Context(), t, Upgrade{Replicas: 2}, "t-0 is in 3 racks")
	r.expect(t.Context(), t, Upgrade{Replicas: 3}, passes, 3, 4)
}

func TestOnlyScaleInNeedsPostgres(t *testing.T) {
	t.Parallel()
	r := newRelease()
	r.snapshotErr = errors.New("down")
	r.expect(t.Context(), t, Upgrade{Replicas: 4}, "needs Postgres")
	r.expect(t.Context(), t, Upgrade{Replicas: 6}, passes)
}

func TestHookCancelsOnlyItsOwnDrains(t *testing.T) {
	t.Parallel()
	r := newRelease()
	r.image.Brokers[4].Draining = true
	r.expect(t.Context(), t, Upgrade{Replicas: 3}, passes, 3, 4)
	r.expect(t.Context(), t, Upgrade{Replicas: 5}, passes, 4) // Helm has failed, and rolls back

	ctx, terminate := context.WithCancel(t.Context())
	defer terminate()
	r.onDrain = func() error { terminate(); return ctx.Err() }
	r.expect(ctx, t, Upgrade{Replicas: 3}, "not drained in time", 4)
}

func TestBrokersWithoutPods(t *testing.T) {
	t.Parallel()
	r := newRelease()
	r.set.Spec.Replicas = 3
	r.image.Brokers[4].Draining = true
	r.expect(t.Context(), t, Upgrade{Replicas: 3}, passes, 3, 4)
	r.expect(t.Context(), t, Upgrade{Replicas: 5}, passes)
}

func TestScaleToZeroAndBack(t *testing.T) {
	t.Parallel()
	r := newRelease()
	r.snapshotErr = errors.New("down")
	r.expect(t.Context(), t, Upgrade{}, "needs Postgres")
	r.snapshotErr = nil
	r.expect(t.Context(), t, Upgrade{}, passes)

	r.set.Spec.Replicas = 0
	r.onDrain = func() error { return errors.New("no broker runs") }
	r.expect(t.Context(), t, Upgrade{Replicas: 3}, "return to 5 replicas first")
	r.expect(t.Context(), t, Upgrade{Replicas: 5}, passes)
	r.image.Brokers[4].Draining = true
	r.expect(t.Context(), t, Upgrade{Replicas: 4}, passes, 4)
}

func TestBrokersWithoutPodsOrClaims(t *testing.T) {
	t.Parallel()
	r := newRelease()
	r.set.Spec.Replicas, r.claims = 4, nil
	r.image.Brokers[4].Host = "v-4.v.logs.svc.cluster.local"
	r.image.Brokers[9].Host = "v-9.v.other.svc.cluster.local"
	r.expect(t.Context(), t, Upgrade{Replicas: 4}, passes, 4)
}

func TestBrokersComeAndGoDuringTheDrain(t *testing.T) {
	t.Parallel()
	r := newRelease()
	late := r.image.Brokers[4]
	delete(r.image.Brokers, 4)
	r.onDrain = func() error { r.image.Brokers[4] = late; return nil }
	r.expect(t.Context(), t, Upgrade{Replicas: 3}, passes, 3, 4)

	r.onDrain = func() error { delete(r.image.Brokers, 4); return kerr.BrokerIDNotRegistered }
	r.expect(t.Context(), t, Upgrade{Replicas: 4}, passes)
}

func TestCheckRestart(t *testing.T) {
	t.Parallel()
	// A pod is Ready, Behind or Down. It has the listeners A and B, and replicates over A.
	for _, c := range []struct{ pods, checksum, listeners, want string }{
		{"RRR", "new", "A", passes},
		{"DRR", "new", "A", "v-0 is not ready, and the upgrade would stop v-2"},
		{"BBB", "new", "A", "v-0 is not ready"},
		{"RRD", "new", "A", passes},
		{"RRRDD", "new", "A", passes},
		{"DDD", "new", "A", passes},
		{"DRR", "old", "A", passes},
		{"DRR", "", "C", passes},
		{"RRR", "new", "B,A", passes},
		{"RRR", "new", "B", "cannot reach each other"},
		{"RRR", "new", "C,A", "cannot reach each other"},
	} {
		set := statefulSet{Metadata: objectMeta{Annotations: map[string]string{"checksum/pod": "old"}}}
		set.Spec.Replicas = len(c.pods)
		pods := map[int]pod{}
		for i, state := range c.pods {
			p := pod{Metadata: objectMeta{Annotations: map[string]string{"varve/listeners": "A,B"}}}
			if state == 'R' {
				p.Status.Conditions = []condition{{"Ready", "True"}}
			}
			if state != 'D' {
				p.Status.ContainerStatuses = []containerStatus{{"varve", object{"running": object{}}}}
			}
			pods[i] = p
		}
		u := Upgrade{StatefulSet: "v", Replicas: 3, PodChecksum: c.checksum, Listeners: strings.Split(c.listeners, ",")}
		if err := u.checkRestart(set, pods); !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%v: %v", c, err)
		}
	}
}

func FuzzParseQuantity(f *testing.F) {
	known := map[string]int64{"1.1Gi": 1181116006, "1181116006400m": 1181116006, "2T": 2e12, "1e3": 1000, "1GB": 0,
		"NaN": 0, "-1": 0}
	for text := range known {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		got, err := parseQuantity(text)
		if want, isKnown := known[text]; isKnown && got != want || (err == nil) != (got > 0) {
			t.Errorf("%d, %v", got, err)
		}
	})
}
