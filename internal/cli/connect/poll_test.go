package connect

import (
	"context"
	"errors"
	"strings"
	"testing"
)

func TestPollOutlastsErrors(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	calls := 0
	err := Poll(t.Context(), &out, func(context.Context) (string, bool, error) {
		if calls++; calls < 3 {
			return "", false, errors.New("away")
		}
		return "done", true, nil
	})
	if err != nil || out.String() != "progress is unknown, retrying: away\ndone\n" {
		t.Errorf("%v: %s", err, out.String())
	}
}

func TestPollEndsWhenPostgresHasMoved(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	calls := 0
	err := Poll(t.Context(), &out, func(context.Context) (string, bool, error) {
		calls++
		return "", calls > 1, ErrPostgresMoved
	})
	if !errors.Is(err, ErrPostgresMoved) || calls != 1 || out.Len() > 0 {
		t.Errorf("%v after %d calls: %s", err, calls, out.String())
	}
}
