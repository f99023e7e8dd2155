package urls

import (
	"cmp"
	"strings"
	"testing"
)

func TestRedact(t *testing.T) {
	t.Parallel()
	for value, want := range map[string]string{
		"https://me:pw@id.test/keys":            "https://me:[hidden]@id.test/keys",
		"https://me@corp:p/w #@x@id.test/keys":  "https://me@corp:[hidden]@id.test/keys",
		"https://token@id.test":                 "https://[hidden]@id.test",
		"https://id.test/?p=b2c&api_key=pw&x=1": "https://id.test/?p=b2c&api_key=[hidden]&x=1",
		"https://id.test:8443/?token=p@w":       "https://[hidden]",
		"https://id.test/jwk/me@corp":           "",
		"A://host:9092,B://:9093":               "",
		"User:spiffe://a;User:b@c":              "",
	} {
		if got := Redact(value); got != cmp.Or(want, value) {
			t.Errorf("%s: %s", value, got)
		}
	}
}

func FuzzRedact(f *testing.F) {
	f.Add("?token=@/")
	f.Fuzz(func(t *testing.T, middle string) {
		if got := Redact("https://me:hunter2" + middle + "hunter2@id.test/"); strings.Contains(got, "hunter2") {
			t.Error(got)
		}
	})
}

func TestFilePath(t *testing.T) {
	t.Parallel()
	for value, want := range map[string]string{"file:/a%20b": "/a b", "file:///a": "/a", "file:a": "a", "https://h": "",
		"file://a/b": "error", "file:": "error", "/a": "error", "ftp://h": "error", "https://u:p/w@h": "error"} {
		got, err := FilePath(value)
		if err != nil {
			got = "error"
		}
		if got != want {
			t.Errorf("%s: %q, %v", value, got, err)
		}
	}
}
