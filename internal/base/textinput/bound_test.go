package textinput

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// An endless input counts what is read of it.
type endless struct{ read int }

func (e *endless) Read(p []byte) (int, error) {
	clear(p)
	e.read += len(p)
	return len(p), nil
}

func TestFilesEndAtTheLimit(t *testing.T) {
	t.Parallel()
	rest := &endless{}
	_, err := ReadAll("keys.txt", io.MultiReader(strings.NewReader("a\nb\n"), rest))
	if err == nil || !strings.HasPrefix(err.Error(), "keys.txt:3: it is larger than the limit of 32") ||
		rest.read > Limit {
		t.Errorf("%v, after %d bytes", err, rest.read)
	}

	path := filepath.Join(t.TempDir(), "large")
	if err := errors.Join(os.WriteFile(path, nil, 0o600), os.Truncate(path, Limit)); err != nil {
		t.Fatal(err)
	}
	if data, err := ReadBytes(path); err != nil || len(data) != Limit {
		t.Errorf("a file at the limit: %d bytes, %v", len(data), err)
	}

	if err := os.Truncate(path, Limit+1); err != nil {
		t.Fatal(err)
	}
	if _, err := ReadFile(path); err == nil || !strings.HasPrefix(err.Error(), path+":1: it is larger") {
		t.Errorf("a file beyond the limit: %v", err)
	}
}

func TestEachLineHasTheLimit(t *testing.T) {
	t.Parallel()
	const limit, fitting = 10_000, 20
	lines := NewLines(io.MultiReader(strings.NewReader(strings.Repeat(strings.Repeat("x", limit)+"\n", fitting)),
		&endless{}))
	lines.Bound.Limit = limit
	for range fitting {
		if line, err := lines.Next(); err != nil || len(line) != limit {
			t.Fatalf("line %d: %d bytes, %v", lines.Number, len(line), err)
		}
	}
	if _, err := lines.Next(); err == nil || !strings.HasPrefix(err.Error(), "line 21: it is larger than the limit") {
		t.Error(err)
	}
}
