package tiering_test

import (
	"bytes"
	"context"
	"errors"
	"hash/crc32"
	"io"
	"net/url"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"

	"varve/tiering"
	"varve/tiering/file"
)

func openDirectory(t *testing.T) tiering.Bucket {
	t.Helper()
	b, err := file.Open(t.Context(), &url.URL{Scheme: "file", Path: t.TempDir()})
	must(t, err)
	return b
}

// unconditional is a store that does not know if-none-match and overwrites.
type unconditional struct{ tiering.Bucket }

func (b unconditional) Put(ctx context.Context, key string, body io.ReaderAt, o tiering.PutOptions) error {
	o.IfNoneMatch = false
	return b.Bucket.Put(ctx, key, body, o)
}

// first is the answer of a cluster that has no bucket yet.
func first(context.Context) (chosen, claimed bool, err error) { return true, false, nil }

// TestClaim: the first cluster has the bucket, again and again; another is told whose it is and
// what to do, on every kind of store.
func TestClaim(t *testing.T) {
	t.Parallel()
	for name, b := range map[string]tiering.Bucket{"conditional": openDirectory(t),
		"unconditional": unconditional{openDirectory(t)}} {
		t.Run(name, func(t *testing.T) {
			mine := uuid.New()
			other := uuid.New()
			for range 2 {
				must(t, tiering.Claim(t.Context(), b, tiering.Owner{Cluster: mine}, first))
			}

			err := tiering.Claim(t.Context(), b, tiering.Owner{Cluster: other}, first)
			var owner *tiering.OwnerError
			if !errors.As(err, &owner) || owner.Owner != mine.String() || owner.Self != other.String() {
				t.Fatalf("another cluster: %v", err)
			}
			for _, want := range []string{mine.String(), other.String(), "varve-owner", "prefix"} {
				if !strings.Contains(err.Error(), want) {
					t.Errorf("%q does not tell %s", err, want)
				}
			}

			if err := tiering.Claim(t.Context(), b, tiering.Owner{Cluster: mine}, first); err != nil {
				t.Errorf("the owner, after another one tried: %v", err)
			}
		})
	}
}

// TestClaimOfAChosenPlace: a broker whose cluster has chosen its bucket waits for that one's owner
// object, and writes in no other place.
func TestClaimOfAChosenPlace(t *testing.T) {
	t.Parallel()
	cluster := uuid.New()
	chosen := openDirectory(t)
	other := openDirectory(t)
	asked := 0
	// the broker that has chosen writes the object after the other one has looked twice
	late := func(ctx context.Context) (bool, bool, error) {
		if asked++; asked == 1 {
			return false, false, nil
		}
		return false, true, tiering.Claim(ctx, chosen, tiering.Owner{Cluster: cluster}, first)
	}
	if err := tiering.Claim(t.Context(), chosen, tiering.Owner{Cluster: cluster}, late); err != nil {
		t.Error(err)
	}
	no := func(context.Context) (bool, bool, error) { return false, true, nil }
	err := tiering.Claim(t.Context(), other, tiering.Owner{Cluster: cluster}, no)
	if !errors.Is(err, tiering.ErrElsewhere) || !strings.Contains(err.Error(), cluster.String()) {
		t.Errorf("another place: %v", err)
	}
	if err := tiering.Claim(t.Context(), other, tiering.Owner{Cluster: uuid.New()}, first); err != nil {
		t.Errorf("the other place is no longer free: %v", err)
	}
}

// TestClaimRace: of clusters that start at once, one gets the bucket.
func TestClaimRace(t *testing.T) {
	t.Parallel()
	b := openDirectory(t)
	const clusters = 8
	errs := make([]error, clusters)
	var wg sync.WaitGroup
	for i := range errs {
		wg.Go(func() { errs[i] = tiering.Claim(t.Context(), b, tiering.Owner{Cluster: uuid.New()}, first) })
	}
	wg.Wait()
	won := 0
	for _, err := range errs {
		var owner *tiering.OwnerError
		switch {
		case err == nil:
			won++
		case !errors.As(err, &owner):
			t.Error(err)
		}
	}
	if won != 1 {
		t.Errorf("%d of %d clusters got the bucket", won, clusters)
	}
}

// contested is a store on which another cluster's claim arrives half a second after a write.
type contested struct {
	unconditional
	rival func()
}

func (b contested) Put(ctx context.Context, key string, body io.ReaderAt, o tiering.PutOptions) error {
	time.AfterFunc(time.Second/2, b.rival)
	return b.unconditional.Put(ctx, key, body, o)
}

func TestOneOfTwoNewClustersOwnsTheBucket(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b, rival := openDirectory(t), []byte(uuid.NewString())
		store := contested{unconditional{b}, func() {
			must(t, b.Put(t.Context(), tiering.OwnerKey, bytes.NewReader(rival), tiering.PutOptions{
				Size: int64(len(rival)), CRC32C: crc32.Checksum(rival, crc32.MakeTable(crc32.Castagnoli))}))
		}}
		var owner *tiering.OwnerError
		err := tiering.Claim(t.Context(), store, tiering.Owner{Cluster: uuid.New()}, first)
		if !errors.As(err, &owner) {
			t.Errorf("both clusters own the bucket: %v", err)
		}
	})
}
