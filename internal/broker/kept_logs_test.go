package broker

import (
	"context"
	"sync"
	"testing"

	"github.com/google/uuid"

	"varve/commitlog"
	"varve/internal/base/logging"
	"varve/membership"
	"varve/metadata"
)

// plainSource is a database that has one image.
type plainSource struct {
	membership.Source
	image *metadata.Image
}

func (s plainSource) Load(context.Context, *metadata.Image) (*metadata.Image, error) {
	return s.image, nil
}

func (s plainSource) Version(context.Context) (int64, error) { return s.image.Version, nil }

func (s plainSource) Listen(ctx context.Context, _ func(int64)) error {
	<-ctx.Done()
	return nil
}

// TestAFullDiskKeepsTheLogOfARestoredTopic: two topics were deleted, and one of them is restored.
// Before its log is back, the disk is nearly full. Only the other log makes way.
func TestAFullDiskKeepsTheLogOfARestoredTopic(t *testing.T) {
	t.Parallel()
	d, err := commitlog.OpenDir(t.TempDir(), commitlog.DirOptions{NodeID: 1})
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	restored := uuid.New()
	deleted := uuid.New()
	for name, id := range map[string]uuid.UUID{"flights-0": restored, "boats-0": deleted} {
		l, err := d.OpenLog(name, id, commitlog.DefaultConfig(), nil)
		if err != nil {
			t.Fatal(err)
		}
		if err := d.Keep(l); err != nil {
			t.Fatal(err)
		}
	}

	im := &metadata.Image{Version: 1, Topics: map[metadata.TopicID]*metadata.Topic{restored: {ID: restored}}}
	b := &broker{log: logging.NewStderr(), dirs: []*commitlog.Dir{d},
		publisher: membership.NewPublisher(plainSource{image: im}, nil, nil)}
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { b.publisher.Run(ctx) })
	defer running.Wait()
	defer cancel()
	if err := b.publisher.Refresh(ctx); err != nil {
		t.Fatal(err)
	}

	if n := b.dropKept(d.Path()); n != 1 {
		t.Errorf("%d logs removed", n)
	}
	if taken, err := d.TakeBack("flights-0", restored); !taken || err != nil {
		t.Errorf("the restored topic has its log back: %v, %v", taken, err)
	}
}
