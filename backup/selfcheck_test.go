package backup

import (
	"crypto/sha256"
	"fmt"
	"log/slog"
	"net/url"
	"testing"
	"time"

	"github.com/google/uuid"

	"varve/metadata"
	"varve/tiering/file"
)

func TestTheSelfCheckResumesAfterARestart(t *testing.T) {
	t.Parallel()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	ctx := t.Context()
	bucket, err := file.Open(ctx, &url.URL{Scheme: "file", Path: t.TempDir()})
	must(err)
	table, rows := Table{Name: "topic"}, []byte("row\n")
	for i := range checkBudget + 1 {
		part := Part{Key: fmt.Sprint(partsPrefix, i), Bytes: 100, Sum: fmt.Sprintf("%x", sha256.Sum256(rows))}
		must(put(ctx, bucket, part.Key, compressor.EncodeAll(rows, nil)))
		table.Parts = append(table.Parts, part)
	}

	cfg := Config{Bucket: bucket, Logger: slog.New(slog.DiscardHandler)}
	w := New(cfg)
	w.last = &Checkpoint{Tables: []Table{table}}
	if w.checkLast(ctx) || !w.checking {
		t.Fatal("the check has ended, beyond its budget")
	}
	must(w.publish(ctx, &Checkpoint{Moment: metadata.Moment{ClusterID: uuid.New(), TakenAt: time.Now()},
		Tables: []Table{table}}))

	w = New(cfg)
	w.last, err = newest(ctx, bucket)
	must(err)
	if !w.checkLast(ctx) || w.last.checked != "" {
		t.Errorf("the next controller has stopped at %q", w.last.checked)
	}
}
