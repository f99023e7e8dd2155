package security

import (
	"maps"
	"testing"
)

// The expected values in this file are what Java 17 and the clients of Kafka 4.3.1 return.

// TestNamesAreEscapedAsInJava: otherwise an ACL that was made for Kafka misses its principal.
func TestNamesAreEscapedAsInJava(t *testing.T) {
	for value, want := range map[string]string{
		"svc=a#b":      `svc\=a\#b`,
		"#a, b+c<d>;e": `\#a\, b\+c\<d\>\;e`,
	} {
		if got := escapeName(value); got != want {
			t.Errorf("%s is written as %s, want %s", value, got, want)
		}
	}
}

func TestJAASAsKafkaReadsIt(t *testing.T) {
	for text, want := range map[string]map[string]string{
		`M required username='alice' password='x"y';`: {"username": "alice", "password": `x"y`},
		`M required username = "alice" password= x;`:  {"username": "alice", "password": "x"},
		`M required username="it's" password='a\'b';`: {"username": "it's", "password": "a'b"},
	} {
		got, err := ParseJAAS(text)
		if err != nil || !maps.Equal(got, want) {
			t.Errorf("%s is read as %v, %v", text, got, err)
		}
	}
}
