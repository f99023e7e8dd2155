package security

import (
	"math"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"varve/internal/protocol/kafkaerr"
	"varve/metadata"
)

var tokensOfTest = Tokens{Key: "key", MaxLifetime: 7 * 24 * time.Hour, RenewFor: 24 * time.Hour}

// TestTokenTimes: no request has a token live longer than the settings say, or than its end.
func TestTokenTimes(t *testing.T) {
	now := time.UnixMilli(1_000_000)
	const hour = 3_600_000 // ms
	for _, c := range []struct {
		lifetime      int64
		expires, ends time.Duration // from now
	}{
		{-1, 24 * time.Hour, 7 * 24 * time.Hour},
		{hour, time.Hour, time.Hour},
		{48 * hour, 24 * time.Hour, 48 * time.Hour},
		{math.MaxInt64, 24 * time.Hour, 7 * 24 * time.Hour},
	} {
		made := tokensOfTest.Issue("User:alice", "User:alice", nil, c.lifetime, now)
		if made.Expires.Sub(now) != c.expires || made.Ends.Sub(now) != c.ends {
			t.Errorf("for %d ms: %+v", c.lifetime, made)
		}
	}

	token := metadata.DelegationToken{Owner: "User:alice", Expires: now.Add(time.Hour), Ends: now.Add(30 * time.Hour)}
	late := now.Add(2 * time.Hour)
	type change func(metadata.DelegationToken, Principal, int64, time.Time) (time.Time, *kafkaerr.Error)
	for _, c := range []struct {
		name   string
		do     change
		period int64
		by     Principal
		at     time.Time
		want   time.Duration // from then
		err    *kerr.Error
	}{
		{"renew for long", tokensOfTest.Renew, math.MaxInt64, "User:alice", now, 24 * time.Hour, nil},
		{"renew near the end", tokensOfTest.Renew, -1, "User:alice", now.Add(time.Hour), 24 * time.Hour, nil},
		{"renew too late", tokensOfTest.Renew, -1, "User:bob", late, 0, kerr.DelegationTokenExpired},
		{"expire after its end", tokensOfTest.Expire, math.MaxInt64, "User:alice", now, 30 * time.Hour, nil},
		{"expire in an hour", tokensOfTest.Expire, hour, "User:alice", now, time.Hour, nil},
		{"expire somebody else's", tokensOfTest.Expire, -1, "User:bob", late, 0, kerr.DelegationTokenOwnerMismatch},
		{"expire too late", tokensOfTest.Expire, hour, "User:alice", late, 0, kerr.DelegationTokenExpired},
		{"remove an expired one", tokensOfTest.Expire, -1, "User:alice", late, 0, nil},
	} {
		expires, err := c.do(token, c.by, c.period, c.at)
		switch {
		case c.err != nil && (err == nil || err.Code != c.err):
			t.Errorf("%s: %v, want %v", c.name, err, c.err)
		case c.err == nil && (err != nil || expires.Sub(c.at) != c.want):
			t.Errorf("%s: until %s (%v), want %s from then", c.name, expires, err, c.want)
		}
	}
}

// logInBy has a client log in by SCRAM. It returns nil if the client is refused.
func logInBy(t *testing.T, s *SASL, name, password string, byToken bool) *Login {
	t.Helper()
	client := scram.Auth{User: name, Pass: password, IsToken: byToken}.AsSha512Mechanism()
	session, message, err := client.Authenticate(t.Context(), "")
	if err != nil {
		t.Fatal(err)
	}
	exchange := s.newScram(ScramSHA512)
	for {
		answer, done, refusal := exchange.Step(message)
		if refusal != nil || done != nil {
			return done
		}
		if _, message, err = session.Challenge(answer); err != nil {
			t.Fatal(err)
		}
	}
}

// TestTokensLogIn: the password of a token lets its holder in as the owner, until the token
// expires. It is neither good for a user of that name, nor is a user's for a token.
func TestTokensLogIn(t *testing.T) {
	credential, err := NewCredential(metadata.SCRAMSHA512, "secret", MinIterations)
	if err != nil {
		t.Fatal(err)
	}
	soon := time.Now().Add(time.Minute)
	access := &metadata.Access{
		Users: map[string]map[metadata.SCRAMMechanism]metadata.SCRAMCredential{
			"id": {metadata.SCRAMSHA512: credential}},
		Tokens: map[string]metadata.DelegationToken{"id": {ID: "id", Owner: "User:alice", Expires: soon},
			"old": {ID: "old", Owner: "User:alice", Expires: time.Now().Add(-time.Second)}}}
	s := &SASL{Enabled: []string{ScramSHA512}, Access: func() *metadata.Access { return access }, Tokens: tokensOfTest}

	for _, c := range []struct {
		name, id, password string
		byToken, in        bool
	}{
		{"the token", "id", tokensOfTest.password("id"), true, true},
		{"one that has expired", "old", tokensOfTest.password("old"), true, false},
		{"one that there is not", "none", tokensOfTest.password("none"), true, false},
		{"a user's password for a token", "id", "secret", true, false},
		{"a token's password for a user", "id", tokensOfTest.password("id"), false, false},
		{"the user", "id", "secret", false, true},
	} {
		done := logInBy(t, s, c.id, c.password, c.byToken)
		switch {
		case (done != nil) != c.in:
			t.Errorf("%s: let in %v, want %v", c.name, done != nil, c.in)
		case c.in && c.byToken && *done != Login{Principal: "User:alice", Until: soon, ByToken: true, TokenID: c.id}:
			t.Errorf("%s: the holder is %+v", c.name, done)
		}
	}
	s.Tokens.Key = ""
	if logInBy(t, s, "id", tokensOfTest.password("id"), true) != nil {
		t.Error("a cluster without tokens lets in by one")
	}
}
