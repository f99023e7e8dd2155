package metriclabel

import (
	"strings"
	"testing"
	"unicode/utf8"
)

func TestNamesGetShortValidAndDifferentLabels(t *testing.T) {
	for _, name := range []string{"", "billing", "müller \"3\"\n"} {
		if label := Of(name); label != name {
			t.Errorf("%q became %q", name, label)
		}
	}

	long := strings.Repeat("€", 10_000)
	names := map[string]string{}
	for _, name := range []string{"a?", "a\xff", "a\xfe", Of("a\xff"), long, long + "a", Of(long)} {
		label := Of(name)
		if !utf8.ValidString(label) || len(label) > 250 {
			t.Errorf("%.20q became %q", name, label)
		}
		if other, taken := names[label]; taken {
			t.Errorf("%.20q and %.20q have the same label", name, other)
		}
		names[label] = name
	}
}
