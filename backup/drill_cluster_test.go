package backup_test

import (
	"strings"
	"testing"

	"varve/internal/test/testenv"
)

func TestDrillRefusesAnotherClustersBackup(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	live, other := newRig(t), newRig(t)
	other.save(t)
	live.bucket = other.bucket
	if out, err := live.drill(t); err == nil || !strings.Contains(err.Error(), "the backup is of cluster") {
		t.Errorf("%+v, %v", out, err)
	}
}
