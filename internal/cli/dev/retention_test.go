package dev

import (
	"os"
	"path/filepath"
	"testing"
)

func TestOnlyANewClusterKeepsRecordsForEver(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct{ file, text, want string }{
		"new":                  {"notes.txt", "", "-1"},
		"release with no file": {"postgres", "", ""},
		"release":              {devConfigName, "node.id=1\n", ""},
		"edited":               {devConfigName, "\uFEFFlog.retention.ms = 1d\r\n", "86400000"},
	} {
		data := t.TempDir()
		if err := os.WriteFile(filepath.Join(data, test.file), []byte(test.text), 0o600); err != nil {
			t.Fatal(err)
		}
		for run := range 3 {
			o := devOptions{data: data}
			err := o.loadRetention()
			if got := o.settings("")[retentionSetting]; err != nil || got != test.want {
				t.Errorf("%s, run %d: %q, want %q: %v", name, run, got, test.want, err)
			}
			if run == 0 { // it ends between the start of Postgres and that of the broker
				err = os.WriteFile(filepath.Join(data, "postgres"), nil, 0o600)
			} else {
				err = WriteProperties(filepath.Join(data, devConfigName), o.settings(""))
			}
			if err != nil {
				t.Fatal(err)
			}
		}
	}
}
