package tiering_test

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/google/uuid"

	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
	"varve/metadata"
	"varve/tiering"
)

// timingOut is a store that answers no Put in time.
type timingOut struct{ tiering.Bucket }

func (timingOut) Put(context.Context, string, io.ReaderAt, tiering.PutOptions) error {
	return errors.New("no answer in time")
}

// abandon makes a topic that has the key, and an upload of it that was given up. The store brings
// the object when arrive is called.
func (w *watchedStack) abandon(t *testing.T, topic string) (row metadata.RemoteSegment, arrive func()) {
	t.Helper()
	w.t = t
	w.create(topic, nil)
	w.appendKeys("a", erasedKey)
	w.upload()

	row = w.live()[0]
	data := w.object(row)
	row.ID = uuid.New()
	must(t, w.store.AddIntent(t.Context(), row))
	return row, func() { w.putBytes(&row, data) }
}

// awaitUpload has e work until it says that it waits for the object of row. All else is erased by
// then, and the erasure must not have ended.
func (w *watchedStack) awaitUpload(e eraser, row metadata.RemoteSegment) {
	w.t.Helper()
	eventually(w.t, func() bool {
		if w.pass(e) {
			w.t.Fatal("the receipt says done while an upload with the key may arrive")
		}
		state := w.state(w.erasure)
		return strings.Contains(state.Brokers[0].Doing, tiering.LogKey(&row)) && state.Brokers[0].Round == state.Round
	})
	must(w.t, e.tier.Sweep(w.t.Context()))
	w.wantWaiting(e)
	if left := w.holders(); left != nil {
		w.t.Errorf("the key is still in %q", left)
	}
}

// TestErasureWaitsForAnUploadThatWasGivenUp: the store may complete such an upload at any time,
// until the sweeper has deleted its objects.
func TestErasureWaitsForAnUploadThatWasGivenUp(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	w := startWatched(t, testpg.URL(t))

	t.Run("it arrives late", func(t *testing.T) {
		row, arrive := w.abandon(t, "late")
		w.erasure = w.ask()
		w.awaitUpload(w.newEraser(w.memory), row)
		restarted := w.newEraser(w.memory)
		w.wantWaiting(restarted)

		arrive()
		w.finish(restarted)
		if places, err := w.store.ErasedPlaces(t.Context(), w.erasure); err != nil || len(places) != 3 {
			t.Errorf("the receipt has %+v, %v", places, err)
		}
	})

	t.Run("it has only later offsets", func(t *testing.T) {
		row, arrive := w.abandon(t, "later")
		arrive()
		row.ID = uuid.New()
		row.BaseOffset = 2
		row.EndOffset = 3
		must(t, w.store.AddIntent(t.Context(), row))
		w.erasure = w.ask()
		w.finish(w.newEraser(w.memory))
	})

	t.Run("it is one of the erasure, which has no key", func(t *testing.T) {
		w.begin(t)
		failing := w.newEraser(timingOut{w.memory})
		eventually(t, func() bool {
			return w.pass(failing) || strings.Contains(w.state(w.erasure).Brokers[0].Doing, "no answer in time")
		})
		w.finish(w.newEraser(w.memory))
		w.wantErased(filledPlaces)
	})

	t.Run("it never arrives", func(t *testing.T) {
		row, _ := w.abandon(t, "never")
		w.erasure = w.ask()
		e := w.newEraser(w.memory)
		w.awaitUpload(e, row)

		w.expireIntents()
		must(t, e.tier.Sweep(t.Context()))
		w.finish(e)
	})

	t.Run("it never arrives, and a pending restore holds it", func(t *testing.T) {
		row, _ := w.abandon(t, "held")
		_, err := w.store.ClusterID(t.Context())
		must(t, err)
		_, err = w.store.HoldObjects(t.Context(), nil)
		must(t, err)
		w.erasure = w.ask()
		w.awaitUpload(w.newEraser(w.memory), row)

		w.expireIntents()
		w.finish(w.newEraser(w.memory))
	})
}
