package group

import (
	"strings"
	"testing"

	"varve/internal/client/kafkaops"
)

func TestOffsetsFiles(t *testing.T) {
	t.Parallel()
	for _, text := range []string{
		"a,1,42", " a  1 42 \n\n", "a\t1\t42", `"a", "1", "42"`, "# topic partition offset\na 1 42",
		"sep=;\nTopic;Partition;Offset;\n;;;\na;1;42;",
		"note,offset,partition,topic\n\"x, y\",42,1,a",
		"GROUP TOPIC PARTITION CURRENT-OFFSET LOG-END-OFFSET\ng a 1 42 50",
	} {
		got, err := parseOffsets(text)
		if err != nil || len(got) != 1 || got[kafkaops.PartitionName{Topic: "a", Partition: 1}] != 42 {
			t.Errorf("%q: %v, %v", text, got, err)
		}
	}
	for _, text := range []string{
		"\na,1,4,711", "\na;;4,711", "\na;1;4.711", "\na,1,4.7E+11", "\na,l,x\na,1,1", "a,1,1\na,1,2",
		"topic,partition,offset\na,1,4,711", "\ntopic,partition,current-offset,new-offset",
	} {
		if _, err := parseOffsets(text); err == nil || !strings.HasPrefix(err.Error(), "line 2: ") {
			t.Errorf("%q: %v", text, err)
		}
	}
}

func FuzzOffsetsFile(f *testing.F) {
	f.Add("topic;offset;partition\n\"a\";1;2")
	f.Fuzz(func(t *testing.T, text string) {
		if _, err := parseOffsets(text); err != nil && !strings.HasPrefix(err.Error(), "line ") {
			t.Error(err)
		}
	})
}
