package replica

import (
	"context"
	"errors"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/google/uuid"

	"varve/commitlog"
	"varve/commitlog/record"
	"varve/internal/table"
	"varve/metadata"
)

func TestTombstonesWaitForTheLatestValueTable(t *testing.T) {
	t.Parallel()
	var converted table.Converted
	var failure error
	d := openDir(t, t.TempDir())
	m := configured(t, map[string]string{"log.cleaner.backoff.ms": "3600000", "varve.bucket.url": "file:///unused"},
		Config{Dirs: []*commitlog.Dir{d},
			Converted: func(context.Context, metadata.TopicPartition) (table.Converted, error) {
				return converted, failure
			}})
	t.Cleanup(func() {
		m.Close()
		if err := d.Close(); err != nil {
			t.Error(err)
		}
	})
	id := uuid.New()
	im := image(id, 1, uuid.Nil, nil)
	im.Topics[id].Configs = map[string]string{"varve.table.latest.enable": "true"}
	maps.Copy(im.Topics[id].Configs, smallCompacted)
	m.Apply(im)
	p := leadingOne(t, m, metadata.TopicPartition{TopicID: id}, 1)

	// As Debezium deletes: an event, and then a tombstone.
	for _, key := range []string{"a", "b"} {
		for _, value := range [][]byte{[]byte(`{"op":"d"}`), nil} {
			b := record.NewBuilder().Add(time.Now().UnixMilli(), []byte(key), value).Build()
			if _, err := p.Append(b, -1, time.Now()); err != nil {
				t.Fatal(err)
			}
		}
	}
	now := time.Now()
	afterPass := func(want ...int64) {
		t.Helper()
		fill(t, p, 20)
		now = now.Add(48 * time.Hour)
		m.cleaner.cleanDirtiest(now)
		if got := tombstonesOf(t, p.Log()); !slices.Equal(got, want) {
			t.Fatalf("with %+v and %v, the tombstones are %v, want %v", converted, failure, got, want)
		}
	}
	afterPass(1, 3) // delete.retention.ms begins
	afterPass(1, 3)

	converted.Latest, failure = 4, errors.New("Postgres is away")
	afterPass(1, 3)

	converted.Latest, failure = 3, nil
	afterPass(3)

	converted.Latest = 4
	afterPass()
}

// tombstonesOf returns the offsets of a log's tombstones.
func tombstonesOf(t *testing.T, l *commitlog.Log) (offsets []int64) {
	t.Helper()
	for next := int64(0); next < l.End(); {
		s, err := l.Read(next, l.End(), 1, true)
		if err != nil {
			t.Fatal(err)
		}
		data, err := s.AppendTo(nil)
		s.Release()
		b, _, splitErr := record.Split(data)
		if err = errors.Join(err, splitErr); err != nil {
			t.Fatal(err)
		}
		err = b.Walk(0, func(r *record.Record) error {
			if r.Value == nil {
				offsets = append(offsets, r.Offset(b))
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
		next = b.LastOffset() + 1
	}
	return offsets
}
