package db

import (
	"testing"
	"time"
)

func TestResponseTimeoutFollowsStatementTimeout(t *testing.T) {
	t.Parallel()
	for limit, want := range map[string]time.Duration{"": 6 * time.Second, "500": 6 * time.Second,
		"9000": 10 * time.Second, "12 s": 13 * time.Second, "0.2min": 13 * time.Second, "1h": 30 * time.Second,
		"0": 30 * time.Second, "soon": 6 * time.Second} {
		if got := responseTimeoutFor(limit); got != want {
			t.Errorf("statement_timeout=%s: brokers wait %v, want %v", limit, got, want)
		}
	}
}
