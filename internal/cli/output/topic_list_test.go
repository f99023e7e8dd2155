package output

import (
	"bytes"
	"context"
	"errors"
	"io"
	"strings"
	"testing"
)

// TestConfirmation: only a yes lets a command go on.
func TestConfirmation(t *testing.T) {
	for answer, want := range map[string]error{"y\n": nil, "Yes\n": nil, "\n": ErrDeclined, "": ErrDeclined,
		"no\n": ErrDeclined} {
		var out bytes.Buffer
		if err := confirm(t.Context(), strings.NewReader(answer), &out, "Delete orders?"); !errors.Is(err, want) {
			t.Errorf("%q: %v, want %v", answer, err, want)
		}
		if out.String() != "Delete orders? [y/N] " {
			t.Errorf("asked %q", out.String())
		}
	}

	// Ctrl-C ends the question, although nobody has answered.
	ended, end := context.WithCancel(t.Context())
	end()
	silent, _ := io.Pipe()
	defer silent.Close()
	if err := confirm(ended, silent, io.Discard, "Delete orders?"); !errors.Is(err, ErrDeclined) {
		t.Error(err)
	}
}
