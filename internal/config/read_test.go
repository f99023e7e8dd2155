package config

import (
	"io/fs"
	"os"
	"slices"
	"strings"
	"testing"
)

// idle are the settings that nothing has to read: a file tells its type.
var idle = []string{"ssl.keystore.type", "ssl.truststore.type"}

// TestEverySettingIsRead: a setting that is only in the table would be accepted, and do nothing.
func TestEverySettingIsRead(t *testing.T) {
	code := productCode(t)
	reads := func(d Def) bool { return strings.Contains(code, `"`+d.Name+`"`) }

	// The default of a topic setting is read with that setting.
	defaults := map[string]bool{}
	for _, d := range TopicDefs() {
		defaults[d.TopicOf] = true
	}
	// TestShareBounds checks these, whose names are composed.
	for _, s := range shareNumbers {
		for _, infix := range []string{"", "min.", "max."} {
			defaults[s.brokerName(infix)] = true
		}
	}
	settings := slices.Clone(TopicDefs())
	for _, d := range slices.Concat(BrokerDefs(), UntoldBrokerDefs()) {
		if !defaults[d.Name] {
			settings = append(settings, d)
		}
	}

	for _, d := range settings {
		switch known := slices.Contains(idle, d.Name) || d.NoEffect != ""; {
		case !known && !reads(d):
			t.Errorf("nothing reads %s: fill a field of Broker (broker.go) or Topic (topic.go) from it, and have "+
				"internal/broker hand that to its package", d.Name)
		case known && reads(d) && d.Name != "compression.gzip.level": // which Foreign names
			t.Errorf("%s is read: take it off the idle ones", d.Name)
		}
	}
}

// productCode returns the Go code of the product, without the tables of settings.
func productCode(t *testing.T) string {
	t.Helper()
	var code strings.Builder
	root := os.DirFS("../..")

	err := fs.WalkDir(root, ".", func(name string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && (name == "e2e" || name == "bench" || d.Name() == "testdata" ||
			name != "." && strings.HasPrefix(d.Name(), ".")):
			return fs.SkipDir
		case name == "internal/config/kafka_settings.go":
			return nil
		case !strings.HasSuffix(name, ".go"), strings.HasSuffix(name, "_test.go"), strings.HasSuffix(name, "_defs.go"):
			return nil
		}

		src, err := fs.ReadFile(root, name)
		code.Write(src)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return code.String()
}
