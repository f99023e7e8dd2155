package topicdefaults

import (
	"maps"
	"strings"
	"testing"

	"varve/internal/config"
)

func settings(text string) map[string]string {
	set := map[string]string{}
	for pair := range strings.FieldsSeq(text) {
		name, value, _ := strings.Cut(pair, "=")
		set[name] = value
	}
	return set
}

func broker(t *testing.T, text string) *config.Broker {
	t.Helper()
	b, err := config.NewBroker(settings(text))
	if err != nil {
		t.Fatal(err)
	}
	return b
}

const (
	bucket      = "varve.bucket.url=s3://history "
	byDefault   = Path + "=bucket "
	strict      = Fallback + "=none "
	ownPath     = config.ReplicationPath + "=bucket "
	ownFallback = config.ReplicationFallback + "=none "
)

func TestAdd(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ broker, given, added string }{
		{"", "", ""},
		{byDefault, "", ownPath},
		{byDefault + strict, "", ownPath + ownFallback},
		{byDefault + strict, "cleanup.policy=compact", ownPath + ownFallback},
		{byDefault + strict, config.ReplicationFallback + "=direct", ownPath},
		{byDefault + strict, config.ReplicationPath + "=direct", ""},
		{byDefault + strict, "remote.storage.enable=false", ""},
		{byDefault + strict, "remote.log.copy.disable=true", ""},
		{strict, "", ""},
		{strict, ownPath, ownFallback},
	} {
		given := settings(c.given)
		got := Add(broker(t, bucket+c.broker), given)
		if !maps.Equal(got, settings(c.given+" "+c.added)) || !maps.Equal(given, settings(c.given)) {
			t.Errorf("%+v: got %v, of %v", c, got, given)
		}
	}
}

func TestCheck(t *testing.T) {
	t.Parallel()
	for text, isPossible := range map[string]bool{"": true, strict: true, bucket + byDefault: true, byDefault: false,
		bucket + byDefault + "varve.tail.interval.ms=0": false} {
		if err := Check(broker(t, text)); (err == nil) != isPossible {
			t.Errorf("%s: %v", text, err)
		}
	}
}

func TestApply(t *testing.T) {
	t.Parallel()
	const (
		direct    = config.ReplicationPath + "=direct "
		fallsBack = config.ReplicationFallback + "=direct "
		noUploads = "remote.log.copy.disable=true "
		other     = "retention.ms=1 "
	)
	for name, c := range map[string]struct{ broker, before, after, added string }{
		"both are removed":         {byDefault + strict, ownPath + ownFallback, other, ownPath + ownFallback},
		"direct is removed":        {byDefault + strict, direct, "", ownPath + ownFallback},
		"the fallback is removed":  {byDefault + strict, ownPath + fallsBack, ownPath, ownFallback},
		"an older topic":           {byDefault + strict, "", other, ""},
		"an older bucket topic":    {byDefault + strict, ownPath, ownPath + other, ""},
		"its path is removed":      {byDefault + strict, ownPath, "", ownPath},
		"a switch to the bucket":   {strict, "", ownPath, ownFallback},
		"a switch to direct":       {byDefault + strict, ownPath + ownFallback, direct, ""},
		"no defaults":              {"", ownPath + ownFallback, "", ""},
		"a topic without uploads":  {byDefault + strict, direct + noUploads, noUploads, ""},
		"uploads end, to no avail": {byDefault, ownPath, noUploads, ownPath},
	} {
		before, after := settings(c.before), settings(c.after)
		got := For(broker(t, bucket+c.broker), before).Apply(before, after)
		if !maps.Equal(got, settings(c.after+" "+c.added)) || !maps.Equal(after, settings(c.after)) {
			t.Errorf("%s: got %v, of %v", name, got, after)
		}
	}
}
