package storageclass

import (
	"fmt"
	"testing"
)

func TestClassesHaveCounterparts(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]string{
		"":                    "STANDARD STANDARD STANDARD ",
		"REDUCED_REDUNDANCY":  "REDUCED_REDUNDANCY STANDARD STANDARD ",
		"ONEZONE_IA":          "ONEZONE_IA NEARLINE COOL ",
		"COOL":                "STANDARD_IA NEARLINE COOL ",
		"GLACIER_IR":          "GLACIER_IR COLDLINE COLD ",
		"COLDLINE":            "GLACIER_IR COLDLINE COLD ",
		"ARCHIVE":             "GLACIER_IR COLDLINE COLD ",
		"DEEP_ARCHIVE":        "GLACIER_IR COLDLINE COLD ",
		"INTELLIGENT_TIERING": "INTELLIGENT_TIERING STANDARD! STANDARD! ",
		"OUTPOSTS":            "STANDARD! STANDARD! STANDARD! ",
	} {
		var got string
		for _, table := range tables {
			other, ok := table.Counterpart(name)
			if !ok {
				other += "!"
			}
			got += other + " "
		}
		if got != want {
			t.Errorf("%q: %s, want %s", name, got, want)
		}
	}
}

func TestAURLNamesItsProvider(t *testing.T) {
	t.Parallel()
	for url, want := range map[string]string{
		"s3://b/p?region=eu-central-1": "[INTELLIGENT_TIERING GLACIER_IR]",
		"file:///d":                    "[INTELLIGENT_TIERING GLACIER_IR]",
		"%":                            "[INTELLIGENT_TIERING GLACIER_IR]",
		"gs://b/p":                     "[NEARLINE COLDLINE]",
		"s3://b?endpoint=https://storage.googleapis.com": "[NEARLINE COLDLINE]",
		"azblob://c/p?account=a":                         "[COOL COLD]",
	} {
		if got := fmt.Sprint(Of(url).Suggestions()); got != want {
			t.Errorf("%s: %s, want %s", url, got, want)
		}
	}
}
