package textfmt

import (
	"strings"
	"testing"
	"unicode/utf8"
)

func TestPrintable(t *testing.T) {
	t.Parallel()
	for _, text := range []string{"می\u200cخواهم", "👩\u200d💻", "1\u00a0kg\u202f!", "東京\u3000駅", "\ufffd", `a\n"`,
		"🏴\U000e0067\U000e007f", "\U0001faff"} {
		if got := Printable(text); got != text {
			t.Errorf("%q became %q", text, got)
		}
	}
	const want = `\x1b]0;x\a\r\n\u009b\x9b\u202e\u061c\u2028\ufeff\u200b`
	if got := Printable("\x1b]0;x\a\r\n\u009b\x9b\u202e\u061c\u2028\ufeff\u200b"); got != want {
		t.Errorf("%q", got)
	}
}

// FuzzEscapeWriter: it does not matter where writes end, and no control gets through.
func FuzzEscapeWriter(f *testing.F) {
	f.Add("ü\t👩\u200d💻\u009b\x1b[2J\xf0\x9f")
	f.Fuzz(func(t *testing.T, text string) {
		text += "\n"
		var out strings.Builder
		w := EscapeWriter{Out: &out}
		for _, b := range []byte(text) {
			if _, err := w.Write([]byte{b}); err != nil {
				t.Fatal(err)
			}
		}
		got := out.String()
		if got != PrintableLines(text) || !utf8.ValidString(got) || strings.ContainsAny(got, "\x1b\u009b\r\a") {
			t.Errorf("%q became %q", text, got)
		}
	})
}
