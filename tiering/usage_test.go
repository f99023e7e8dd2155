package tiering_test

import (
	"bytes"
	"errors"
	"io"
	"maps"
	"testing"
	"time"

	"github.com/google/uuid"

	"varve/internal/bucket/cost"
	"varve/metadata"
	"varve/tiering"
)

func TestRequestsAreBilledToTheirAccount(t *testing.T) {
	t.Parallel()
	ctx, meter := t.Context(), cost.NewMeter(time.Time{})
	b := tiering.Metered(openDirectory(t), nil, meter)
	topic := uuid.UUID{1}
	key := tiering.LogKey(&metadata.RemoteSegment{TopicPartition: metadata.TopicPartition{TopicID: topic}})
	put := func(key string, inParts bool) error {
		return b.Put(ctx, key, bytes.NewReader([]byte("123456789")),
			tiering.PutOptions{Size: 9, CRC32C: 0xe3069283, InParts: inParts})
	}
	if err := errors.Join(put(key, true), put("tail/1", false), put("backup-parts/1", false),
		b.List(ctx, "backup/", "", func(tiering.ObjectInfo) bool { return true })); err != nil {
		t.Fatal(err)
	}
	_, _ = b.Stat(ctx, "missing")
	body, err := b.Get(ctx, key, 2, 4)
	if err != nil {
		t.Fatal(err)
	}
	_, err = io.ReadAll(body)

	var got map[string]cost.Requests
	err = errors.Join(err, body.Close(), meter.Flush(time.Time{}, func(c cost.Counts) error {
		got = c.ByAccount
		return nil
	}))
	want := map[string]cost.Requests{topic.String(): {Puts: 3, Gets: 1, ReadBytes: 4}, cost.Tails: {Puts: 1},
		cost.Backups: {Puts: 2}, cost.Other: {Gets: 1}}
	if err != nil || !maps.Equal(got, want) {
		t.Errorf("%v, %v; want %v", got, err, want)
	}
}
