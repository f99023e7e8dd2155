package security

import (
	"crypto/hmac"
	"crypto/sha512"
	"encoding/base64"
	"slices"
	"time"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/protocol/kafkaerr"
	"varve/metadata"
)

// Tokens has the rules of delegation tokens (KIP-48, DelegationTokenControlManager). A client that
// has logged in gets a token and hands it to others. They log in by SCRAM as the token's owner,
// with the token's id as the name, and its HMAC in base64 as the password.
//
// The zero value is a cluster without tokens. Times are those of the brokers' clocks.
type Tokens struct {
	// Key makes the HMACs of ids (delegation.token.secret.key). All brokers have the same one.
	Key string
	// MaxLifetime is how long a token can live at most, with all renewals
	// (delegation.token.max.lifetime.ms).
	MaxLifetime time.Duration
	// RenewFor is how long a token lives at most without a renewal
	// (delegation.token.expiry.time.ms).
	RenewFor time.Duration
}

// Enabled returns true if the cluster has tokens.
func (t Tokens) Enabled() bool { return t.Key != "" }

// ErrNoTokens refuses all that has to do with tokens in a cluster without them.
var ErrNoTokens = kafkaerr.New(kerr.DelegationTokenAuthDisabled, "Delegation Token feature is not enabled.")

// HMAC returns what the holders of a token prove to have.
func (t Tokens) HMAC(id string) []byte { return mac(sha512.New, []byte(t.Key), id) }

// password returns the HMAC as clients have it.
func (t Tokens) password(id string) string { return base64.StdEncoding.EncodeToString(t.HMAC(id)) }

// Issue returns a new token, which nobody knows of yet. Its owner and the renewers may renew it. It
// lives for lifetime ms at most; 0 or less: as long as tokens may.
func (t Tokens) Issue(owner, requester Principal, renewers []Principal, lifetime int64,
	now time.Time) metadata.DelegationToken {
	// Kafka's protocol has times in milliseconds. The stored ones are those that clients hear.
	now = now.Truncate(time.Millisecond)
	made := metadata.DelegationToken{ID: uuid.NewString(), Owner: string(owner), Requester: string(requester),
		Issued: now, Ends: now.Add(atMost(t.MaxLifetime, lifetime))}
	made.Expires = earlier(made.Ends, now.Add(t.RenewFor))
	for _, renewer := range renewers {
		made.Renewers = append(made.Renewers, string(renewer))
	}
	return made
}

// Find returns the token that has an HMAC.
func (t Tokens) Find(all map[string]metadata.DelegationToken, code []byte) (metadata.DelegationToken, *kafkaerr.Error) {
	if !t.Enabled() {
		return metadata.DelegationToken{}, ErrNoTokens
	}

	// Clients name a token by its HMAC, from which nobody can tell the id. So all tokens are
	// tried.
	for id, token := range all {
		if hmac.Equal(t.HMAC(id), code) {
			return token, nil
		}
	}
	return metadata.DelegationToken{}, kafkaerr.New(kerr.DelegationTokenNotFound,
		"Delegation Token is not found on server.")
}

// What clients hear about a token that they cannot change.
var (
	errTokenExpired  = kafkaerr.New(kerr.DelegationTokenExpired, "Delegation Token is expired.")
	errNotTheRenewer = kafkaerr.New(kerr.DelegationTokenOwnerMismatch,
		"Specified Principal is not valid Owner/Renewer.")
)

// Renew returns when a token expires after its renewal. period is for how long the client wants it,
// in ms; 0 or less: for as long as RenewFor allows. It fails if by is neither owner nor renewer.
func (t Tokens) Renew(token metadata.DelegationToken, by Principal, period int64, now time.Time) (time.Time,
	*kafkaerr.Error) {
	switch {
	case token.Expires.Before(now):
		return time.Time{}, errTokenExpired
	case !BelongsTo(token, by):
		return time.Time{}, errNotTheRenewer
	}
	return earlier(token.Ends, now.Truncate(time.Millisecond).Add(atMost(t.RenewFor, period))), nil
}

// Expire returns when a token expires that the client wants to end. period is how long it shall
// still live, in ms. Below 0, the result is now, and the caller deletes the token.
func (t Tokens) Expire(token metadata.DelegationToken, by Principal, period int64, now time.Time) (time.Time,
	*kafkaerr.Error) {
	now = now.Truncate(time.Millisecond)
	switch {
	case !BelongsTo(token, by):
		return time.Time{}, errNotTheRenewer
	case period < 0:
		return now, nil
	case token.Expires.Before(now):
		return time.Time{}, errTokenExpired
	case period > token.Ends.Sub(now).Milliseconds():
		return token.Ends, nil
	}
	return now.Add(time.Duration(period) * time.Millisecond), nil
}

// BelongsTo returns true if who is the owner or a renewer of a token.
func BelongsTo(token metadata.DelegationToken, who Principal) bool {
	return token.Owner == string(who) || slices.Contains(token.Renewers, string(who))
}

// atMost returns a period that is given in ms, or most if the period is longer, 0 or less.
func atMost(most time.Duration, period int64) time.Duration {
	if period <= 0 || period > most.Milliseconds() {
		return most
	}
	return time.Duration(period) * time.Millisecond
}

func earlier(a, b time.Time) time.Time {
	if a.Before(b) {
		return a
	}
	return b
}

// tokenFor returns the token with an id that lets clients in now, and the token's password; false:
// there is none.
func (s *SASL) tokenFor(id string) (token metadata.DelegationToken, password string, found bool) {
	token, found = s.Access().Tokens[id]
	if !found || !s.Tokens.Enabled() || token.Expires.Before(time.Now()) {
		return metadata.DelegationToken{}, "", false
	}
	return token, s.Tokens.password(id), true
}
