package buckets

import "testing"

func TestTableLocation(t *testing.T) {
	t.Parallel()
	for url, want := range map[string]string{
		"file:///var/bucket":                    "s3://varve/",
		"s3://b":                                "s3://b/",
		"s3://b/?region=eu-central-1":           "s3://b/",
		"minio://b/x/y/?endpoint=localhost:900": "s3://b/x/y/",
	} {
		if got := TableLocation(url); string(got) != want {
			t.Errorf("%s: got %s, want %s", url, got, want)
		}
	}
}
