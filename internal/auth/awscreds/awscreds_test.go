package awscreds

import (
	"context"
	"errors"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"

	"varve/internal/base/wait"
)

// An issuer numbers its credentials, and needs a second for each.
type issuer struct {
	lifetime time.Duration // 0: they do not expire
	isDown   atomic.Bool
	calls    atomic.Int64
}

func (i *issuer) Retrieve(ctx context.Context) (aws.Credentials, error) {
	number := i.calls.Add(1)
	wait.Sleep(ctx, time.Second)
	if i.isDown.Load() {
		return aws.Credentials{}, errors.New("the issuer is down")
	}
	return aws.Credentials{AccessKeyID: strconv.FormatInt(number, 10), SecretAccessKey: "secret",
		CanExpire: i.lifetime > 0, Expires: time.Now().Add(i.lifetime)}, nil
}

// wantAfter checks which credentials p has after a pause; "": none.
func wantAfter(t *testing.T, p *Provider, pause time.Duration, want string) {
	t.Helper()
	wait.Sleep(t.Context(), pause)
	keys, err := p.Retrieve(t.Context())
	if keys.AccessKeyID != want || (err != nil) != (want == "") {
		t.Fatalf("got the credentials %q and %v, want %q", keys.AccessKeyID, err, want)
	}
}

func TestCredentialsAreRenewedEarlyAndInTheBackground(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		p := New(&issuer{lifetime: time.Hour}, DefaultReread)
		wantAfter(t, p, 0, "1")
		wantAfter(t, p, 54*time.Minute, "1")
		wantAfter(t, p, 2*time.Minute, "1")
		wantAfter(t, p, 2*time.Second, "2")
	})
}

func TestValidCredentialsOutlastTheirIssuer(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		source := &issuer{lifetime: time.Hour}
		p := New(source, DefaultReread)
		wantAfter(t, p, 0, "1")

		source.isDown.Store(true)
		wantAfter(t, p, 56*time.Minute, "1")
		wantAfter(t, p, 2*time.Second, "1")
		synctest.Wait()
		if calls := source.calls.Load(); calls != 2 {
			t.Errorf("the issuer was asked %d times, without a pause", calls)
		}

		wantAfter(t, p, 5*time.Minute, "")
		source.isDown.Store(false)
		wantAfter(t, p, 0, "4")
	})
}

func TestKeysWithoutAnExpiryAreReadAgain(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		source := &issuer{}
		p := New(source, DefaultReread)
		wantAfter(t, p, 0, "1")
		wantAfter(t, p, DefaultReread/2, "1")
		wantAfter(t, p, DefaultReread, "2")

		source.isDown.Store(true) // as while their file is being replaced
		wantAfter(t, p, DefaultReread, "2")
	})
}
