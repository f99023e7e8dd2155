package historymodel

import (
	"errors"
	"fmt"
	"math"
	"os"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/client/kafkasource"
	"varve/internal/test/testcluster"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
)

// A mirror is a second cluster that follows the world's topics. Only recorded sequences have one, because most
// operations on a source are reasons for it to stop.
type mirror struct {
	*world
	kept   map[string][]record // by partition: all that consumers got at the source
	erased string              // a key
}

// mirror creates it, or lets it catch up. It has all that it ever had, and takes no other writes.
var _ = register(operation{name: "mirror", run: func(w *world, _ []string) {
	if w.mirror == nil {
		dir := w.t.TempDir()
		must(os.WriteFile(dir+"/source.properties", []byte("bootstrap.servers="+w.built.Bootstrap()), 0o600))
		w.mirror = &mirror{newWorld(newCluster(w.t, testpg.URL(w.t), w.log,
			testcluster.Set("varve.mirror.sources.dir", dir))), map[string][]record{}, ""}
		w.mirror.start()
		w.mirror.admin(nil, "mirror", "create", "source").expect(true, "mirror create")
		w.checkAskingCreatesNothing()
	}
	m := w.mirror
	for _, t := range w.model.in(live) {
		for i := range t.partitions {
			want, err := w.read(w.leader(t.name, i), t.name, i)
			must(err)
			m.checkCopy(t.name, i, want)
		}
		req := &kmsg.WriteTxnMarkersRequest{Markers: []kmsg.WriteTxnMarkersRequestMarker{{
			ProducerID: w.transactional[1].id, ProducerEpoch: math.MaxInt16 - 1, CoordinatorEpoch: math.MaxInt32,
			Topics: []kmsg.WriteTxnMarkersRequestMarkerTopic{{Topic: t.name, Partitions: []int32{0}}}}}}
		resp, err := ask[*kmsg.WriteTxnMarkersResponse](m.cluster, m.leader(t.name, 0), 1, req)
		if must(err); resp.Markers[0].Topics[0].Partitions[0].ErrorCode != kerr.PolicyViolation.Code {
			failf("a mirror takes a marker: %+v", resp.Markers)
		}
	}
}})

func (m *mirror) checkCopy(name string, i int, want reading) {
	where := fmt.Sprint(name, "-", i)
	for _, r := range want.records {
		if !slices.Contains(m.kept[where], r) {
			m.kept[where] = append(m.kept[where], r)
		}
	}
	kept := slices.DeleteFunc(slices.Clone(m.kept[where]), func(r record) bool { return r.key == m.erased })
	m.await("the mirror", func() error {
		if m.background(); len(m.served(m.nodes[0])) == 0 {
			return errors.New("it has no topics")
		}
		m.awaitInSync()
		got, err := m.read(m.leader(name, i), name, i)
		if err == nil && (got.end != want.end || got.stable != want.stable) {
			return fmt.Errorf("%s is at %d of %d, not at %d of %d", where, got.stable, got.end, want.stable, want.end)
		} else if err == nil && !slices.Equal(got.records, kept) {
			failf("the mirror of %s has %v, not %v", where, got.records, kept)
		}
		return err
	})
}

// mirror-erase TOPIC KEY erases only there. The source must not write the key again.
var _ = register(operation{name: "mirror-erase", run: func(w *world, args []string) {
	m := w.mirror
	m.erased = args[1]
	m.admin(func() { m.background(); m.work("upload", "tail"); m.sweep() },
		"topic", "erase", w.topic(args[0], live).name, "--key", m.erased).expect(true, "topic erase")
}})

// mirror-restore loses its Postgres and disks, and so the records that it has not shipped.
var _ = register(operation{name: "mirror-restore", run: func(w *world, _ []string) {
	m := w.mirror
	m.backUp()
	m.crash()
	for _, n := range m.nodes {
		must(os.RemoveAll(n.logDir))
	}
	m.useDatabase(testpg.EmptyURL(w.t))
	w.t.Cleanup(func() { must(m.stop(m.running()...)) }) // before that database is dropped
	m.admin(nil, "restore", "--wait", "0", "--disks-lost").expect(true, "restore")
	m.start()
	m.admin(nil, "mirror", "resume", "source").expect(true, "mirror resume")
}})

// A mirror goes on asking for a topic that its source has deleted.
func (w *world) checkAskingCreatesNothing() {
	client, err := kgo.NewClient(kgo.SeedBrokers(w.nodes[0].Addr))
	must(err)
	defer client.Close()
	_, _, err = kafkasource.Source{Client: client}.Topics(w.t.Context(), []string{"deleted"})
	must(err)
	if _, err := kadm.NewClient(client).DeleteTopic(w.t.Context(), "deleted"); err == nil {
		failf("the mirror has created a topic at its source")
	}
}

// TestMirror has a name of its own for e2e/mutants.
func TestMirror(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	mustPass(t, parse(`
# The mirror loses its disks inside a transaction, after an erasure, and with records that it has not shipped.
create t1 a tiered; write t1 x,y; transact new t1 z; mirror; mirror-erase t1 x
write t1 y; mirror; mirror-restore; mirror; commit new; mirror
# It keeps what its source deletes, through an election there.
trim t1 0; lead 2 1; transact new t1 y; abort new; write t1 z; mirror; write t1 y; mirror
`))
}
