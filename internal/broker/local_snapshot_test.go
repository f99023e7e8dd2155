package broker

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"varve/commitlog"
	"varve/internal/base/logging"
	"varve/membership"
	"varve/metadata"
)

// forgetful is a database that has lost commits, and asks the brokers what they remember.
type forgetful struct {
	membership.Source
	told chan *metadata.Image // capacity 1
}

func (f forgetful) Load(context.Context, *metadata.Image) (*metadata.Image, error) {
	return &metadata.Image{History: metadata.History{Unsettled: true}}, nil
}

func (f forgetful) Version(context.Context) (int64, error) { return 0, nil }

func (f forgetful) Listen(ctx context.Context, _ func(int64)) error {
	<-ctx.Done()
	return nil
}

func (f forgetful) Testify(_ context.Context, t metadata.Testimony) (settled bool, err error) {
	select {
	case f.told <- t.Memory:
	default:
	}
	return false, nil
}

// TestABrokerRemembersWithoutItsFirstDisk: the first disk fails, and the broker goes on with the
// other one, for weeks. It is started again with a disk in that place which has an old memory, or
// none, when Postgres loses commits.
func TestABrokerRemembersWithoutItsFirstDisk(t *testing.T) {
	t.Parallel()
	for name, left := range map[string]string{"an old memory": `{"Format":1,"Version":5}`, "no memory": ""} {
		t.Run(name, func(t *testing.T) {
			b := &broker{log: logging.NewStderr()}
			for range 2 {
				d, err := commitlog.OpenDir(t.TempDir(), commitlog.DirOptions{NodeID: 1})
				if err != nil {
					t.Fatal(err)
				}
				defer d.Close()
				b.dirs = append(b.dirs, d)
			}

			first := b.dirs[0].Path()
			away := first + "-away"
			err := errors.Join(os.Rename(first, away), snapshotFile{b.dirs}.Write([]byte(`{"Format":1,"Version":7}`)),
				os.Rename(away, first))
			if err == nil && left != "" {
				err = os.WriteFile(filepath.Join(first, memoryName), []byte(left), 0o600)
			}
			if err != nil {
				t.Fatal(err)
			}

			source := forgetful{told: make(chan *metadata.Image, 1)}
			b.publisher = membership.NewPublisher(source, nil, nil)
			b.recollect()
			ctx, cancel := context.WithCancel(t.Context())
			var running sync.WaitGroup
			running.Go(func() { b.publisher.Run(ctx) })
			defer running.Wait()
			defer cancel()
			if err := b.publisher.Refresh(ctx); err != nil {
				t.Fatal(err)
			}
			if memory := <-source.told; memory == nil || memory.Version != 7 {
				t.Errorf("the broker remembers %+v", memory)
			}
		})
	}
}
