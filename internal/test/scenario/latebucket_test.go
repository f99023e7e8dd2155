package scenario

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/google/uuid"

	"varve/internal/broker"
	"varve/internal/test/testenv"
)

// TestNoDiskCache: who gives the tier's cache no bytes gets back those that it had.
func TestNoDiskCache(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	logDir := t.TempDir()
	left := filepath.Join(logDir, broker.CacheDir, uuid.NewString()+"-0.chunk")
	check(t, errors.Join(os.MkdirAll(filepath.Dir(left), 0o755), os.WriteFile(left, []byte("old"), 0o600)))

	startTiered(t, "log.dirs="+logDir, without("varve.tier.cache.bytes", "the setting is under test")).lose()
	if _, err := os.Stat(left); !errors.Is(err, fs.ErrNotExist) {
		t.Error("the old cache is still there:", err)
	}
}
