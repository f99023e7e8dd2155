package filter

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"unicode"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/registry/serde"
)

func TestSearchIgnoresCaseUnlessAsked(t *testing.T) {
	t.Parallel()
	for text, value := range map[string]string{"failed": order, "ZÜRICH": order, `"STATUS": "failed"`: order,
		"STRASSE": "Straße", "straße": "STRASSE", "οδοσ": "ΟΔΟΣ", "ΟΔΟΣ": "οδος", "ошибка": "ОШИБКА",
		"5k": "5\u212a", "istanbul": "İSTANBUL", "ÄPFEL": "\xff\x00äpfel\xc3", `A\r B`: "a\r\n  b"} {
		check(t, Query{Text: text}, "", value, true)
		check(t, Query{Text: text, In: "key"}, value, "", true)
		check(t, Query{Text: text, MatchCase: true}, value, value, false)
	}
	check(t, Query{Text: "zurich"}, "", order, false)
	check(t, Query{Text: "0x41"}, "", "\x00a", false) // bytes have no case

	f, err := New(Query{Text: "trace"})
	if err != nil {
		t.Fatal(err)
	}
	inDecoded, _ := f.MatchDecoded(&kgo.Record{}, func(serde.Field) []byte { return []byte(`"TRACE"`) })
	if !inDecoded || !f.Match(&kgo.Record{Headers: []kgo.RecordHeader{{Key: "Trace-Id"}}}) {
		t.Error("a decoded field or a header is not found")
	}
}

// TestOnlyExactKeysSkip: key filters know the bytes of keys, so nothing that ignores case may use them.
func TestOnlyExactKeysSkip(t *testing.T) {
	t.Parallel()
	check(t, Query{Key: "K-7"}, "k-7", "", false)
	check(t, Query{Where: "status = failed"}, "", order, false)

	f, err := New(Query{Text: "K-7", In: "key", Where: "key = a or key = b"})
	if err != nil || f.StoredKeys() != nil {
		t.Errorf("a search skips by key, or fails: %v", err)
	}
}

func TestAllCasesOfALetterFoldAlike(t *testing.T) {
	t.Parallel()
	for r := range rune(unicode.MaxRune) {
		other := unicode.SimpleFold(r)
		if other != r && !bytes.Equal(fold([]byte(string(r))), fold([]byte(string(other)))) {
			t.Errorf("%U and %U differ", r, other)
		}
	}
}

func TestASCIIFoldsInEachPlace(t *testing.T) {
	t.Parallel()
	for b := range byte(unicode.MaxASCII + 1) {
		text := append(bytes.Repeat([]byte{b, 'Z', '@'}, 9), b)
		if got := fold(text); !bytes.Equal(got, bytes.ToLower(text)) {
			t.Errorf("%q becomes %q", text, got)
		}
	}
}

func FuzzIgnoringCaseFindsNoLess(f *testing.F) {
	f.Add(`"city": "Zürich"`, order)
	f.Add("\x84\\", "Ä\\")
	f.Add("\x84\\", "Ä\x84")
	f.Fuzz(func(t *testing.T, text, value string) {
		if newSearch(text, true).in([]byte(value)) && !newSearch(text, false).in([]byte(value)) {
			t.Errorf("%q is not found in %q", text, value)
		}
	})
}

func BenchmarkSearch(b *testing.B) {
	for name, value := range map[string]string{"ASCII": strings.Repeat(`{"status":"PAID","note":"At the door"},`, 25),
		"Cyrillic": strings.Repeat(`{"status":"PAID","note":"У двери дома"},`, 20)} {
		for _, matchCase := range []bool{true, false} {
			b.Run(fmt.Sprintf("%s/matchCase=%v", name, matchCase), func(b *testing.B) {
				s, data := newSearch("failed", matchCase), []byte(value)
				b.SetBytes(int64(len(data)))
				for b.Loop() {
					s.in(data)
				}
			})
		}
	}
}
