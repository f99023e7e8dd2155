package debug

import (
	"strings"
	"testing"
)

func TestSkippingLinesHidesAsMuch(t *testing.T) {
	t.Parallel()
	for name := range strings.FieldsSeq("PASSWD password Secret token credential hmac signature accessKey db_pass") {
		text := strings.ReplaceAll("plain\nN=planted\n\"N\":\r\n\n \"planted\"\nN='planted' last:", "N", name)
		got := (&redactor{}).redact(text)
		if want := hide(text, namedPlaces); got != want || strings.Contains(got, "planted") {
			t.Errorf("%q, want %q", got, want)
		}
	}
}
