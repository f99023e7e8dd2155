//go:build e2e

package mirror

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/test/testcluster"
	"varve/internal/test/testenv"
)

func TestRecordsFollowThroughKills(t *testing.T) {
	testenv.CI(t)
	withEachSource(t, func(r *rig) {
		r.source.says("topic create orders -p 1", "")
		for _, codec := range []kgo.CompressionCodec{kgo.NoCompression(), kgo.GzipCompression(),
			kgo.SnappyCompression(), kgo.Lz4Compression(), kgo.ZstdCompression()} {
			r.source.write(r.source.client(kgo.ProducerBatchCompression(codec)), "orders", strings.Repeat("order ", 20))
		}
		r.source.trim("orders", 25) // within a batch
		abort, commit := r.source.begin("orders", "aborted"), r.source.begin("orders", "committed")
		r.says("mirror create prod --dry-run", "orders.*nothing was changed")
		r.says("mirror status", "no mirrors")
		r.says("mirror create prod", "retention.ms=-1")
		r.read("orders", "committed")

		for i, b := range append(slices.Clone(r.Brokers()), r.origin) {
			r.source.put("orders", fmt.Sprint("kill", i))
			b.Kill(r.t)
			b.Start(r.t)
		}
		r.source.trim("orders", 25) // a killed Kafka forgets its log start
		abort(kgo.TryAbort)
		commit(kgo.TryCommit)
		r.source.read("orders", "kill0", committed)
		r.source.put("orders", "last")
		r.agrees("orders", "last")

		r.discardDisks()
		r.source.put("orders", "later")
		r.agrees("orders", "later")
		if !bytes.Equal(r.batches("orders", 25), r.source.batches("orders", 25)) {
			r.t.Error("the batches differ")
		}
		r.awaits(true, "mirror status prod --wait", "orders +following +0 ")
	}, testcluster.Brokers(2), testcluster.Set("default.replication.factor", "2"))
}

// compact overwrites the key a, and waits until the source has only that value of it.
func (s side) compact(topic, last string) {
	s.put(topic, "a b"+last)
	s.put(topic, "a")
	s.put(topic, "a")
	n := 0
	s.eventually(func() error {
		n++
		s.put(topic, fmt.Sprint(last, n))
		if got := s.read(topic, fmt.Sprint(last, n)); strings.Count(got, ":a ") > 1 {
			return errors.New(got)
		}
		return nil
	})
	s.put(topic, last)
}

func TestCompactedSource(t *testing.T) {
	testenv.All(t)
	withEachSource(t, func(r *rig) {
		r.source.says("topic create prices -c cleanup.policy=compact -c segment.ms=100 -c delete.retention.ms=10000 "+
			"-c min.cleanable.dirty.ratio=0", "")
		r.source.compact("prices", "first")
		r.says("mirror create prod --follow-deletes", "cleanup.policy=compact")
		r.agrees("prices", "first")

		r.says("mirror pause prod", "paused")
		r.discardDisks()
		r.agrees("prices", "first")
		r.source.compact("prices", "second")
		r.awaits(true, "mirror status", `paused +[1-9]\d* +\S+ +0s`)
		r.says("mirror resume prod", "following")
		r.awaits(false, "mirror status", "diverged.*may have removed tombstones")
		r.says("mirror resync prod prices --keep-as old", "old is detached")
		r.agrees("prices", "second")
	}, testcluster.Brokers(2), testcluster.Set("default.replication.factor", "2"))
}

func TestMetadataFollows(t *testing.T) {
	testenv.All(t)
	withEachSource(t, func(r *rig) {
		r.source.says("topic create orders other -c max.message.bytes=2000000 -c segment.bytes=2000000", "")
		r.source.put("orders", "a b c")
		file := filepath.Join(r.t.TempDir(), "cluster.yaml")
		r.must(nil, os.WriteFile(file, []byte("mirrors: [{name: prod, include: 'orders.*', prefix: eu.}]"), 0o600))
		r.says("apply --no-confirm -f "+file, "1 created")
		r.says("apply --format json -f "+file, `^\[\]`)
		r.refuses("mirror create prod --prefix eu.", "--update")
		r.has("eu.orders", "0:a 1:b 2:c")

		r.refuses("topic add-partitions eu.orders -n 1 --no-confirm", "read-only mirror")
		r.refuses("topic alter-config eu.orders --set varve.mirror.state=promoted", "Only varve mirror")
		if err := r.produce("eu.orders", 1, 0, "x"); !errors.Is(err, kerr.PolicyViolation) {
			r.t.Errorf("a producer gets %v", err)
		}
		r.says("topic alter-config eu.orders --set segment.bytes=5000000", "")
		r.commit("here", "eu.orders", 1)
		r.source.commit("here", "orders", 2)
		r.source.commit("billing", "orders", 9)
		r.source.says("topic alter-config orders --set max.message.bytes=3000000 --set "+
			"segment.bytes=3000000 --set retention.ms=3600000 --set cleanup.policy=compact,delete", "")
		r.source.says("topic create orders2", "")
		r.source.put("orders2", "new")
		r.source.says("topic add-partitions orders -n 1 --no-confirm", "")

		r.awaitOffset("billing", "eu.orders", 3, -1)
		r.source.commit("billing", "orders", 2)
		r.awaitOffset("billing", "eu.orders", 2, -1)
		r.awaitOffset("here", "eu.orders", 1, 0)
		r.has("eu.orders2", "0:new")
		r.awaits(true, "topic describe eu.orders", `PARTITIONS +2.*cleanup.policy +delete.*max.message.bytes +3000000`+
			`.*\nretention.ms +-1.*segment.bytes +5000000`)
		r.refuses("topic describe eu.other", "")

		r.says("topic fork eu.orders2 drill", "")
		r.put("drill", "written")
		r.says("mirror delete prod", "paused")
		r.says("mirror failover prod eu.orders2 --no-confirm", "promoted")
		r.eventually(func() error { return r.produce("eu.orders2", 1, 0, "x") })
	})
}

func TestSchemasFollow(t *testing.T) {
	testenv.All(t)
	t.Parallel()
	r := newRig(t, testcluster.New(t, testcluster.Registry()).Broker(1), testcluster.Registry())
	file := filepath.Join(t.TempDir(), "order.avsc")
	r.must(nil, os.WriteFile(file, []byte(`{"type":"record","name":"O","fields":[{"name":"n","type":"int"}]}`), 0o600))
	r.source.says("topic create orders", "")
	r.refuses("mirror create prod --schemas", "lacks schema.registry.url")
	r.writeFile("schema.registry.url=" + r.origin.Registry)
	r.says("mirror create prod --schemas --set varve.table.enable=true --set varve.table.commit.interval.ms=1000", "")
	r.source.says("registry schema create orders-value --schema "+file, "")
	r.source.put("orders", "\x00\x00\x00\x00\x01\x02")
	r.awaits(true, "table describe orders --format json", `"rows": ?1,\s*"bad_rows": ?0`)
	r.says("registry schema create local --schema "+file, "")
	r.must(nil, os.WriteFile(file, []byte(`{"type":"record","name":"O","fields":[{"name":"n","type":"long"}]}`), 0o600))
	r.refuses("registry schema create orders-value --schema "+file, "follows mirror")
	r.says("mirror promote prod --all --quiet-for 0s", "promoted")
	r.awaits(true, "registry schema create orders-value --schema "+file, "")
}
