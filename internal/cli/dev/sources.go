package dev

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"varve/internal/base/textinput"
	"varve/internal/mirror"
)

func (o devOptions) sourcesDir() string { return filepath.Join(o.data, "sources") }

// writeSources makes the client files of --source. They stay for later runs.
func (o devOptions) writeSources() error {
	for _, flag := range o.sources {
		name, source, _ := strings.Cut(flag, "=")
		text, err := textinput.ReadBytes(source)
		if errors.Is(err, os.ErrNotExist) && strings.Contains(source, ":") {
			text = []byte("bootstrap.servers=" + source + "\n")
		} else if err != nil {
			return fmt.Errorf("--source %s: want NAME=HOST:PORT or NAME=FILE: %w", flag, err)
		}
		path, err := mirror.SourceFile(o.sourcesDir(), name)
		if err == nil {
			err = errors.Join(os.MkdirAll(o.sourcesDir(), 0o700), os.WriteFile(path, text, 0o600))
		}
		if err != nil {
			return fmt.Errorf("--source: %w", err)
		}
	}
	return nil
}
