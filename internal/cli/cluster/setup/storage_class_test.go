package setup

import (
	"strings"
	"testing"

	"varve/internal/test/testpg"
)

func TestOnlyNewClustersOnAmazonGetIntelligentTiering(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		args, env string
		gets      bool
	}{
		{args: "s3://b?region=eu-central-1", gets: true},
		{args: "s3://b?endpoint=https://s3.eu-central-1.amazonaws.com", gets: true},
		{args: "s3://b --set " + classSetting + "=STANDARD"},
		{args: "s3://b?endpoint=http://127.0.0.1:1"},
		{args: "s3://b", env: "AWS_ENDPOINT_URL=http://127.0.0.1:1"},
		{args: "file:///history"},
	} {
		r := newRig(t)
		r.env = append(r.env, strings.Fields(c.env)...)
		said := r.init("a --skip-bucket-check --url " + testpg.URL(t) + " --bucket " + c.args)
		settings := r.read("hosts/a/varve.yaml")
		if strings.Contains(settings, amazonClass) != c.gets || strings.Contains(said, "83 % cheaper") != c.gets {
			t.Errorf("%+v:\n%s\n%s", c, said, settings)
		}
	}

	known := newCluster(t, "a")
	known.init("--set varve.bucket.url=s3://b")
	known.wantNotIn(known.read("hosts/a/varve.yaml"), amazonClass)
}
