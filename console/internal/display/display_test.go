package display

import (
	"encoding/json"
	"reflect"
	"testing"
)

func TestText(t *testing.T) {
	t.Parallel()
	for data, want := range map[string]string{
		`{"a":"Z\u00fcrich \ud83d\ude00"}`:          `{"a":"Zürich 😀"}`,
		`"\\u00fc \u0022 \u005c \u202e \ud83d \u00`: `"\\u00fc \u0022 \u005c \u202e \ud83d \u00`,
		`C:\u00fc`:  `C:\u00fc`,
		"a\u202e\r": `a\u202e\r`,
		"\x00\xff":  "0x00ff",
	} {
		if got := Text([]byte(data)); got != want {
			t.Errorf("%q is shown as %q, want %q", data, got, want)
		}
	}
}

func FuzzUnescapeKeepsTheMeaning(f *testing.F) {
	f.Add([]byte(`{"\u00fc":["\\u00fc\u0022\u005c\ud83d\ud83d\ude00\u000a"]}`))
	f.Fuzz(func(t *testing.T, data []byte) {
		var before, after any
		unescaped := UnescapeJSON(data)
		if json.Unmarshal(data, &before) != nil {
			return
		}
		if err := json.Unmarshal(unescaped, &after); err != nil || !reflect.DeepEqual(before, after) {
			t.Errorf("%q has become %q: %v", data, unescaped, err)
		}
	})
}

func TestSchemaID(t *testing.T) {
	t.Parallel()
	for data, want := range map[string]int{"\x00\x00\x01\x86\xa1x": 100001, "\x00\x00\x00\x00\x00\x00\x00\x07": 0,
		"\x00\x00\x00\x07": 0, "\x00random": 0, "plain text": 0} {
		if got := SchemaID([]byte(data)); got != want {
			t.Errorf("%q has the schema %d, want %d", data, got, want)
		}
	}
}
