package server

import (
	"context"
	"encoding/base64"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"varve/audit"
	"varve/metadata"
	"varve/security"
)

// office is a cluster with delegation tokens, whose users have their names as passwords.
type office struct {
	t     *testing.T
	addr  string
	store AccessStore
	notes *notebook
}

func openOffice(t *testing.T) *office {
	c := startCluster(t, nil)
	o := &office{t: t, store: c.store, notes: &notebook{}}
	access := func() *metadata.Access { return c.image.Load().Access }
	tokens := security.Tokens{Key: "key", MaxLifetime: 7 * 24 * time.Hour, RenewFor: 24 * time.Hour}
	s, _ := startServer(t, Config{Image: c.image.Load, Refresh: c.refresh, Access: c.store, Tokens: tokens,
		Auditor: o.notes, Authorizer: &security.Authorizer{Access: access}})
	o.addr = serveOn(t, s, Listener{Name: "SAFE", Security: "SASL_PLAINTEXT", SASL: &security.SASL{
		Enabled: []string{security.Plain, security.ScramSHA256, security.ScramSHA512}, Access: access, Tokens: tokens,
		Passwords: map[string]string{"alice": "alice", "bob": "bob", "carol": "carol"}}})
	return o
}

// userOf returns how one of the users logs in, and holderOf whoever has a token.
func userOf(name string) sasl.Mechanism { return plain.Auth{User: name, Pass: name}.AsMechanism() }

func holderOf(token *kmsg.CreateDelegationTokenResponse) sasl.Mechanism {
	return scram.Auth{User: token.TokenID, Pass: base64.StdEncoding.EncodeToString(token.HMAC),
		IsToken: true}.AsSha512Mechanism()
}

// tell sends a request as somebody and returns the answer.
func tell[R kmsg.Response](o *office, as sasl.Mechanism, req kmsg.Request) R {
	o.t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(o.addr), kgo.SASL(as), kgo.RetryTimeout(time.Second))
	if err != nil {
		o.t.Fatal(err)
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(o.t.Context(), testTimeout)
	defer cancel()
	resp, err := client.SeedBrokers()[0].Request(ctx, req)
	if err != nil {
		o.t.Fatal(err)
	}
	return resp.(R)
}

// create asks for a token of owner; empty: of the client itself.
func (o *office) create(as sasl.Mechanism, owner string, renewers ...string) *kmsg.CreateDelegationTokenResponse {
	o.t.Helper()
	req := kmsg.NewPtrCreateDelegationTokenRequest()
	if owner != "" {
		req.OwnerPrincipalType = new("User")
		req.OwnerPrincipalName = &owner
	}
	for _, name := range renewers {
		req.Renewers = append(req.Renewers, kmsg.CreateDelegationTokenRequestRenewer{PrincipalType: "User",
			PrincipalName: name})
	}
	return tell[*kmsg.CreateDelegationTokenResponse](o, as, req)
}

// renew and expire return the new time of expiry, and the error that the answer has.
func (o *office) renew(as sasl.Mechanism, hmac []byte) (time.Time, error) {
	o.t.Helper()
	req := kmsg.NewPtrRenewDelegationTokenRequest()
	req.HMAC = hmac
	resp := tell[*kmsg.RenewDelegationTokenResponse](o, as, req)
	return time.UnixMilli(resp.ExpiryTimestamp), kerr.ErrorForCode(resp.ErrorCode)
}

func (o *office) expire(as sasl.Mechanism, hmac []byte, period int64) (time.Time, error) {
	o.t.Helper()
	req := kmsg.NewPtrExpireDelegationTokenRequest()
	req.HMAC = hmac
	req.ExpiryPeriodMillis = period
	resp := tell[*kmsg.ExpireDelegationTokenResponse](o, as, req)
	return time.UnixMilli(resp.ExpiryTimestamp), kerr.ErrorForCode(resp.ErrorCode)
}

// seen returns how many tokens somebody sees.
func (o *office) seen(as sasl.Mechanism) int {
	o.t.Helper()
	return len(tell[*kmsg.DescribeDelegationTokenResponse](o, as, kmsg.NewPtrDescribeDelegationTokenRequest()).
		TokenDetails)
}

// wantAudited looks for what bob did about alice's tokens, by decision, error and detail.
func (o *office) wantAudited(want audit.Event) {
	o.t.Helper()
	events := o.notes.take()
	if !slices.ContainsFunc(events, func(e audit.Event) bool {
		return e.Principal == "User:bob" && e.Resource == "User:alice" && e.Operation == "CREATE_TOKENS" &&
			e.Decision == want.Decision && e.ErrorCode == want.ErrorCode && e.Detail == want.Detail
	}) {
		o.t.Errorf("the audit log has %+v, and not %+v", events, want)
	}
}

// TestATokenOfAUser: alice gets a token and gives it away. Its holder is alice, but for tokens. Bob
// may renew it, carol may not, and once alice has ended it nobody is let in by it.
func TestATokenOfAUser(t *testing.T) {
	t.Parallel()
	o := openOffice(t)
	alice := userOf("alice")
	bob := userOf("bob")
	carol := userOf("carol")
	token := o.create(alice, "", "bob")
	checkCode(t, "a token for herself", token.ErrorCode, nil, nil)
	holder := holderOf(token)
	if err := describe(t, o.addr, kgo.SASL(holder)); err != nil {
		t.Fatalf("the holder is not let in: %v", err)
	}
	wrong := scram.Auth{User: token.TokenID, Pass: "guessed", IsToken: true}.AsSha512Mechanism()
	if err := describe(t, o.addr, kgo.SASL(wrong)); !errors.Is(err, kerr.SaslAuthenticationFailed) {
		t.Errorf("with another password: %v", err)
	}
	checkCode(t, "a token by a token", o.create(holder, "").ErrorCode, kerr.DelegationTokenRequestNotAllowed, nil)
	if _, err := o.renew(holder, token.HMAC); err != kerr.DelegationTokenRequestNotAllowed {
		t.Errorf("the holder renews it: %v", err)
	}

	if expires, err := o.expire(alice, token.HMAC, 3_600_000); err != nil || time.Until(expires) > time.Hour {
		t.Errorf("alice has it expire at %s: %v", expires, err)
	}
	if expires, err := o.renew(bob, token.HMAC); err != nil || time.Until(expires) < 23*time.Hour {
		t.Errorf("bob renews it until %s: %v", expires, err)
	}
	if _, err := o.renew(carol, token.HMAC); err != kerr.DelegationTokenOwnerMismatch {
		t.Errorf("carol renews it: %v", err)
	}
	if _, err := o.renew(alice, []byte("unknown")); err != kerr.DelegationTokenNotFound {
		t.Errorf("an unknown token: %v", err)
	}
	for _, c := range []struct {
		as   sasl.Mechanism
		want int
	}{{alice, 1}, {bob, 1}, {carol, 0}} {
		if n := o.seen(c.as); n != c.want {
			t.Errorf("a user sees %d tokens, want %d", n, c.want)
		}
	}

	if _, err := o.expire(alice, token.HMAC, -1); err != nil {
		t.Errorf("alice ends it: %v", err)
	}
	if err := describe(t, o.addr, kgo.SASL(holder)); !errors.Is(err, kerr.SaslAuthenticationFailed) {
		t.Errorf("with a token that is gone: %v", err)
	}
}

// TestATokenForAnother takes the right to make tokens for that user, and to see them another one.
func TestATokenForAnother(t *testing.T) {
	t.Parallel()
	o := openOffice(t)
	bob := userOf("bob")
	carol := userOf("carol")
	refused := o.create(bob, "alice")
	checkCode(t, "without the right", refused.ErrorCode, kerr.DelegationTokenAuthorizationFailed, nil)
	o.wantAudited(audit.Event{Decision: audit.Denied, ErrorCode: "DELEGATION_TOKEN_AUTHORIZATION_FAILED"})

	allow := func(who Principal, operation kmsg.ACLOperation) {
		err := o.store.CreateACLs(t.Context(), []metadata.ACL{{Resource: onUser,
			Pattern: kmsg.ACLResourcePatternTypeLiteral, Name: "User:alice", Principal: string(who), Host: "*",
			Operation: operation, Allow: true}})
		if err != nil {
			t.Fatal(err)
		}
	}
	allow("User:bob", toCreateTokens)
	allow("User:carol", toDescribeTokens)
	if _, err := o.renew(bob, nil); err != kerr.DelegationTokenNotFound { // the server reads the ACLs
		t.Fatal(err)
	}
	token := o.create(bob, "alice")
	checkCode(t, "with the right", token.ErrorCode, nil, nil)
	if token.PrincipalName != "alice" || token.TokenRequesterPrincipalName != "bob" {
		t.Errorf("the token is %+v", token)
	}
	o.wantAudited(audit.Event{Decision: audit.Allowed, ErrorCode: "NONE", Detail: "delegation token " + token.TokenID})
	if b, c := o.seen(bob), o.seen(carol); b != 0 || c != 1 {
		t.Errorf("bob and carol see %d and %d tokens", b, c)
	}
}
