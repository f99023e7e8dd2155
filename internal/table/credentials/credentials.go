// Package credentials issues and verifies the tokens of the Iceberg catalog and the keys of its S3 endpoint.
//
// Nothing is stored. A credential has its claims and an HMAC, which also covers the user's stored password. So it
// holds on every broker, and ends when the password changes or the user is deleted.
package credentials

import (
	"cmp"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"varve/metadata"
	"varve/security"
)

// The lifetimes of credentials. That of keys is long because most engines cannot refresh them during a query.
const (
	TokenTTL = time.Hour
	KeysTTL  = 12 * time.Hour
)

// The prefixes keep one kind of credential from being used as another.
const tokenPrefix, keysPrefix = "varve-token-", "varve-keys-"

// The reasons why a credential is refused.
var (
	ErrInvalid = errors.New("the token or key is not of this cluster, or its user or password has changed")
	ErrExpired = errors.New("the token or key has expired")
)

// An Issuer is safe for concurrent use.
type Issuer struct {
	Key  *Key           // its Refresh must have succeeded
	SASL *security.SASL // has the users; nil: no login
	Now  func() time.Time
}

// An Identity is a user with one particular password.
type Identity struct {
	User     string    // empty: anonymous
	NotAfter time.Time // when its credentials expire at the latest; zero: no limit
	password string
}

// Keys are temporary S3 credentials.
type Keys struct {
	ID, Secret, SessionToken string
	User                     string
	Prefix                   string // of the objects that they open
	Expires                  time.Time
}

type claims struct {
	User    []byte `json:"u"` // JSON would alter a string that is not UTF-8
	Prefix  string `json:"p,omitempty"`
	Expires int64  `json:"e"` // Unix seconds
}

// Identity returns a user with the present password. It does not authenticate.
func (i *Issuer) Identity(user string) Identity {
	if i.SASL == nil {
		return Identity{User: user}
	}
	stored := i.SASL.Access().Users[user]
	return Identity{User: user, password: fmt.Sprintf("%x %x %x", i.SASL.Passwords[user],
		stored[metadata.SCRAMSHA256].StoredKey, stored[metadata.SCRAMSHA512].StoredKey)}
}

// IsToken tells this package's tokens from those of an identity provider.
func IsToken(token string) bool { return strings.HasPrefix(token, tokenPrefix) }

// Token returns a bearer token for the catalog.
func (i *Issuer) Token(id Identity) string {
	return i.sign(tokenPrefix, id, claims{User: []byte(id.User), Expires: i.expiry(id, TokenTTL)})
}

// VerifyToken returns whose token it is, ErrInvalid or ErrExpired.
func (i *Issuer) VerifyToken(token string) (Identity, error) {
	id, _, err := i.verify(tokenPrefix, token)
	return id, err
}

// Keys returns keys for the objects below prefix.
func (i *Issuer) Keys(id Identity, prefix string) Keys {
	c := claims{User: []byte(id.User), Prefix: prefix, Expires: i.expiry(id, KeysTTL)}
	return i.keysOf(i.sign(keysPrefix, id, c), c)
}

// VerifyKeys returns the keys of a session token, ErrInvalid or ErrExpired. The sender has yet to prove that it has
// their Secret.
func (i *Issuer) VerifyKeys(sessionToken string) (Keys, error) {
	_, c, err := i.verify(keysPrefix, sessionToken)
	if err != nil {
		return Keys{}, err
	}
	return i.keysOf(sessionToken, c), nil
}

func (i *Issuer) keysOf(token string, c claims) Keys {
	return Keys{ID: "VARVE" + strings.ToUpper(i.mac("id", token)[:15]), Secret: i.mac("secret", token)[:40],
		SessionToken: token, User: string(c.User), Prefix: c.Prefix, Expires: time.Unix(c.Expires, 0)}
}

func (i *Issuer) expiry(id Identity, ttl time.Duration) int64 {
	at := i.Now().Add(ttl)
	return min(at.Unix(), cmp.Or(id.NotAfter, at).Unix())
}

func (i *Issuer) sign(kind string, id Identity, c claims) string {
	payload, _ := json.Marshal(c) // its types cannot fail
	body := kind + base64.RawURLEncoding.EncodeToString(payload)
	return body + "." + i.mac(body, id.password)
}

func (i *Issuer) verify(kind, token string) (Identity, claims, error) {
	var c claims
	encoded, _, _ := strings.Cut(strings.TrimPrefix(token, kind), ".")
	if payload, err := base64.RawURLEncoding.DecodeString(encoded); err != nil || json.Unmarshal(payload, &c) != nil {
		return Identity{}, c, ErrInvalid
	}
	id := i.Identity(string(c.User))
	switch {
	case !hmac.Equal([]byte(token), []byte(i.sign(kind, id, c))):
		return Identity{}, c, ErrInvalid
	case i.Now().Unix() >= c.Expires:
		return Identity{}, c, ErrExpired
	}
	return id, c, nil
}

func (i *Issuer) mac(first, second string) string {
	h := hmac.New(sha256.New, i.Key.current.Load().value)
	h.Write([]byte(first + "\n" + second))
	return hex.EncodeToString(h.Sum(nil))
}
