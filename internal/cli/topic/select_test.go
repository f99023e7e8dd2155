package topic

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
)

func TestPatternsMatchWholeNames(t *testing.T) {
	t.Parallel()
	topics := kadm.TopicDetails{"a": {}, "ab": {}, "b": {}, "__consumer_offsets": {IsInternal: true}}
	for patterns, want := range map[string]string{
		"a":                    "a",
		"b a.* a{1,2}":         "a ab b",
		".*":                   "a ab b",
		"__consumer_offsets b": "__consumer_offsets b",
		"__.*":                 "no topic matches",
		"a c":                  `no topic matches "c"`,
		"a)|(.*":               "no regular expression",
	} {
		names, err := matchTopics(topics, strings.Fields(patterns))
		if got := strings.Join(names, " "); got != want && (err == nil || !strings.Contains(err.Error(), want)) {
			t.Errorf("%s: got %q, %v, want %q", patterns, got, err, want)
		}
	}
}
