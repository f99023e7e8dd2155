package kafkaerr

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
)

// TestSentenceSurvivesWrapping: a room above may add what it was doing. The client reads the
// sentence of the room that knew, and the log has all of it.
func TestSentenceSurvivesWrapping(t *testing.T) {
	inner := New(kerr.InvalidTopicException, "topic %q has %d letters too many", "x", 3)
	outer := fmt.Errorf("create topics: %w", inner)

	if got, want := Sentence(outer), `topic "x" has 3 letters too many`; got != want {
		t.Errorf("the client reads %q, want %q", got, want)
	}
	if !errors.Is(outer, kerr.InvalidTopicException) {
		t.Error("the code is lost")
	}
	for _, want := range []string{"INVALID_TOPIC_EXCEPTION", "create topics"} {
		if text := outer.Error(); !strings.Contains(text, want) {
			t.Errorf("the log reads %q, without %s", text, want)
		}
	}
}

func TestCauseIsKept(t *testing.T) {
	err := New(kerr.KafkaStorageError, "read the segment: %w", io.ErrUnexpectedEOF)

	if !errors.Is(err, io.ErrUnexpectedEOF) || !errors.Is(err, kerr.KafkaStorageError) {
		t.Error("errors.Is does not find cause and code")
	}
}

// TestLongNamesAreCut: a client's own text may be as large as its request.
func TestLongNamesAreCut(t *testing.T) {
	err := New(kerr.InvalidTopicException, "no topic %s", strings.Repeat("x", 1<<20))

	if len(err.Sentence) > 2*maxQuoted {
		t.Errorf("the sentence has %d bytes", len(err.Sentence))
	}
}

// TestNoSentence: a code explains itself, in Kafka's words. The text of any other error is not for
// clients.
func TestNoSentence(t *testing.T) {
	for _, test := range []struct {
		err  error
		want string
	}{
		{nil, ""},
		{io.EOF, ""},
		{kerr.InvalidRequest, kerr.InvalidRequest.Description},
		{fmt.Errorf("write: %w", kerr.InvalidRequest), kerr.InvalidRequest.Description},
	} {
		if got := Sentence(test.err); got != test.want {
			t.Errorf("%v has the sentence %q, want %q", test.err, got, test.want)
		}
	}
}

// TestDuring: what was being done stands before the sentence. An error that has none gets none by
// it.
func TestDuring(t *testing.T) {
	err := During("create topics", fmt.Errorf("step 3: %w", New(kerr.PolicyViolation, "too many: %w", io.EOF)))

	if got, want := Sentence(err), "create topics: too many: EOF"; got != want {
		t.Errorf("the client reads %q, want %q", got, want)
	}
	if !errors.Is(err, kerr.PolicyViolation) || !errors.Is(err, io.EOF) {
		t.Errorf("code or cause is lost: %v", err)
	}
	if err := During("create topics", io.EOF); Sentence(err) != "" || err.Error() != "create topics: EOF" {
		t.Errorf("without a sentence: %v", err)
	}
}
