package textinput

import (
	"encoding/binary"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/iotest"
	"unicode/utf16"
	"unicode/utf8"
)

func wide(order binary.AppendByteOrder, text string) string {
	var b []byte
	for _, unit := range utf16.Encode([]rune(text)) {
		b = order.AppendUint16(b, unit)
	}
	return string(b)
}

// savedAs returns a text with each line end, in each Unicode encoding.
func savedAs(text string) (files []string) {
	for _, end := range []string{"\n", "\r\n", "\r"} {
		for _, mark := range []string{"", bom} {
			file := mark + strings.ReplaceAll(text, "\n", end)
			files = append(files, file, wide(binary.LittleEndian, file), wide(binary.BigEndian, file))
		}
	}
	return files
}

func TestDecode(t *testing.T) {
	t.Parallel()
	const want = " müller \n\n5 €\n"
	for _, file := range append(savedAs(want), " m\xfcller \r\n\r\n5 \x80\r\n", " m\xfcller \n\n"+bom+"5 €\n") {
		if got, err := Decode("f", []byte(file)); got != want || err != nil {
			t.Errorf("%q: %q, %v", file, got, err)
		}
		if got, err := Secret("f", []byte(file)); got != " müller " || err != nil {
			t.Errorf("the secret in %q: %q, %v", file, got, err)
		}
	}
}

func TestRefusalsNameTheLine(t *testing.T) {
	t.Parallel()
	for file, want := range map[string]string{
		"secret\nb\x00\n":                         "f:2: not text",
		"# \xc8\xe2\xe0\xed\n\xc8\xe2\xe0\xed\n":  "f:2: not text", // Windows-1251
		"\xff\xfe\x00\x00a\x00\x00\x00":           "f:1: not text", // UTF-32
		wide(binary.BigEndian, bom+"a\nb") + "\n": "f:2: not text",
		"\nsecret\n": "f:1: the first line is empty",
	} {
		if _, err := Secret("f", []byte(file)); err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%q: %v, want %s", file, err, want)
		}
	}
}

func allLines(in io.Reader) (lines []string, err error) {
	for l := NewLines(in); ; {
		line, err := l.Next()
		if err != nil {
			return lines, err
		}
		lines = append(lines, string(line))
	}
}

func TestLines(t *testing.T) {
	t.Parallel()
	for _, file := range slices.Concat(savedAs("müller \n\n😀\n"), savedAs("müller \n\n😀")) {
		got, err := allLines(strings.NewReader(file))
		if !errors.Is(err, io.EOF) || !slices.Equal(got, []string{"müller ", "", "😀"}) {
			t.Errorf("%q: %q, %v", file, got, err)
		}
	}
	for _, exact := range []string{"\xff\xfe\n", "\xff\xfe\x00\x01\n", "ab\x00\n", "\x08\r\na\r\n", "m\xfc\n",
		"a\rb\n", "\x00\x00\x00\x00\x01a\n"} {
		if got, _ := allLines(strings.NewReader(exact)); strings.Join(got, "\n")+"\n" != exact {
			t.Errorf("%q became %q", exact, got)
		}
	}
	if _, err := allLines(strings.NewReader("a\r\nm\xfc\r\n")); !errors.Is(err, ErrAmbiguous) {
		t.Error(err)
	}

	// A line is returned before more is read, and half a line never.
	got, err := allLines(io.MultiReader(strings.NewReader("\nb"), iotest.ErrReader(io.ErrClosedPipe)))
	if len(got) != 1 || !errors.Is(err, io.ErrClosedPipe) {
		t.Errorf("%q, %v", got, err)
	}
}

// FuzzDecode: the result is clean text, which decodes to itself.
func FuzzDecode(f *testing.F) {
	for _, file := range savedAs("ä\nb") {
		f.Add(file)
	}
	f.Fuzz(func(t *testing.T, file string) {
		_, _ = allLines(strings.NewReader(file))
		text, _ := Decode("f", []byte(file))
		again, err := Decode("f", []byte(text))
		if err != nil || again != text || !utf8.ValidString(text) || strings.ContainsAny(text, "\r\x00") {
			t.Errorf("%q: %q, then %q, %v", file, text, again, err)
		}
	})
}
