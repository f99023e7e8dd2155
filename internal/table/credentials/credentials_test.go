package credentials

import (
	"errors"
	"strings"
	"testing"
	"time"

	"varve/metadata"
	"varve/security"
)

func newIssuer() *Issuer {
	key := &Key{}
	key.current.Store(&loadedKey{value: []byte("secret")})
	return &Issuer{Key: key, Now: func() time.Time { return time.Unix(1000, 0) }}
}

func FuzzVerify(f *testing.F) {
	i := newIssuer()
	token, keys := i.Token(i.Identity("alice")), i.Keys(i.Identity("alice"), "a/").SessionToken
	_, mac, _ := strings.Cut(keys, ".")
	otherTable, _, _ := strings.Cut(i.Keys(i.Identity("alice"), "b/").SessionToken, ".")
	for _, seed := range []string{"", token, keys, otherTable + "." + mac, tokenPrefix + keys[len(keysPrefix):]} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, given string) {
		_, asToken := i.VerifyToken(given)
		_, asKeys := i.VerifyKeys(given)
		if (asToken == nil) != (given == token) || (asKeys == nil) != (given == keys) {
			t.Errorf("as a token: %v; as keys: %v", asToken, asKeys)
		}
	})
}

func TestPasswordChangesAfterTheLogin(t *testing.T) {
	t.Parallel()
	i := newIssuer()
	access := &metadata.Access{Users: map[string]map[metadata.SCRAMMechanism]metadata.SCRAMCredential{"alice": {}}}
	i.SASL = &security.SASL{Passwords: map[string]string{"alice": "first"},
		Access: func() *metadata.Access { return access }}
	second := metadata.SCRAMCredential{StoredKey: []byte("second")}
	for mechanism, change := range map[string]func(){
		security.Plain:       func() { i.SASL.Passwords["alice"] = "second" },
		security.ScramSHA256: func() { access.Users["alice"][metadata.SCRAMSHA256] = second },
		security.ScramSHA512: func() { access.Users["alice"][metadata.SCRAMSHA512] = second },
	} {
		id := i.Identity("alice")
		change()
		if _, err := i.VerifyToken(i.Token(id)); !errors.Is(err, ErrInvalid) {
			t.Errorf("%s: %v", mechanism, err)
		}
	}
}

func TestKeysBelongToOneLogin(t *testing.T) {
	t.Parallel()
	i := newIssuer()
	soon := i.Now().Add(time.Minute)
	alice, bob := i.Keys(Identity{User: "alice", NotAfter: soon}, "a/"), i.Keys(Identity{User: "bob"}, "a/")
	if alice.Secret == bob.Secret || !alice.Expires.Equal(soon) {
		t.Errorf("%v\n%v", alice, bob)
	}
}
