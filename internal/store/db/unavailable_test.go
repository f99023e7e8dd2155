package db

import (
	"errors"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/twmb/franz-go/pkg/kerr"
)

func TestASlowQueryIsNotCalledAnUnavailableDatabase(t *testing.T) {
	t.Parallel()
	for code, isAway := range map[string]bool{queryCanceled: false, "57P01": true} {
		err := TieringOp("sum segments").Wrap(&pgconn.PgError{Code: code})
		if strings.Contains(err.Error(), "unavailable") != isAway || !errors.Is(err, kerr.KafkaStorageError) {
			t.Errorf("%s: %v", code, err)
		}
	}
}
