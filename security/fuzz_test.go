package security

import (
	"crypto/x509"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"software.sslmate.com/src/go-pkcs12"

	"varve/internal/auth/keyfile"
)

// FuzzPlain: only a name with its password lets a client in.
func FuzzPlain(f *testing.F) {
	users := usersOfTest(f)
	right := map[string]Principal{}
	for name, password := range map[string]string{"alice": "wonder land", "bob": "builder"} {
		right["\x00"+name+"\x00"+password] = User(name)
		right[name+"\x00"+name+"\x00"+password] = User(name)
	}
	for message := range right {
		f.Add([]byte(message))
	}
	f.Add([]byte("bob\x00alice\x00wonder land"))
	f.Fuzz(func(t *testing.T, message []byte) {
		_, done, refusal := (&plainExchange{sasl: users}).Step(message)
		if (done == nil) == (refusal == nil) {
			t.Fatalf("login %v, refusal %v", done, refusal)
		}
		if want, ok := right[string(message)]; ok != (done != nil) || ok && done.Principal != want {
			t.Fatalf("%q: login %+v, want %q", message, done, want)
		}
	})
}

// FuzzSCRAM: nobody is let in by messages that somebody makes up.
func FuzzSCRAM(f *testing.F) {
	users := usersOfTest(f)
	f.Add("n,,n=alice,r=nonce", "c=biws,r=nonce,p=AAAA")
	f.Add("n,a=bob,n=alice,r=nonce", "c=biws,r=,p=")
	f.Add("p=tls-unique,,n=a=2Cb,r=x", "c=,r=,p=\x00")
	f.Fuzz(func(t *testing.T, first, last string) {
		x := users.newScram(ScramSHA256)
		_, done, refusal := x.Step([]byte(first))
		if refusal == nil && done == nil {
			_, done, refusal = x.Step([]byte(last))
		}
		if done != nil || refusal == nil {
			t.Fatalf("%q, %q: login %v, refusal %v", first, last, done, refusal)
		}
	})
}

// FuzzOAuthBearer: nothing lets a client in that the provider has not signed.
func FuzzOAuthBearer(f *testing.F) {
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `{"keys":[]}`)
	}))
	f.Cleanup(provider.Close)
	oauth, err := NewOAuth(OAuthConfig{JWKSEndpointURL: provider.URL, ExpectedIssuer: "i", ExpectedAudience: "a"})
	if err != nil {
		f.Fatal(err)
	}
	oauth.keys.pause = 0

	// {"alg":"ES256"} and {"alg":"none"}, with {"iss":"i","aud":"a","sub":"alice","exp":9999999999}
	const claims = "eyJpc3MiOiJpIiwiYXVkIjoiYSIsInN1YiI6ImFsaWNlIiwiZXhwIjo5OTk5OTk5OTk5fQ"
	f.Add([]byte("n,,\x01auth=Bearer eyJhbGciOiJFUzI1NiJ9." + claims + ".AAAA\x01\x01"))
	f.Add([]byte("n,a=bob,\x01auth=Bearer eyJhbGciOiJub25lIn0." + claims + ".\x01x=y\x01\x01"))
	f.Fuzz(func(t *testing.T, message []byte) {
		x := &oauthExchange{oauth: oauth}
		answer, done, refusal := x.Step(message)
		if done == nil && refusal == nil && string(answer) == invalidToken {
			_, done, refusal = x.Step([]byte("\x01"))
		}
		if done != nil || refusal == nil {
			t.Fatalf("%q: login %v, refusal %v", message, done, refusal)
		}
	})
}

// FuzzPEM: a text has a certificate with its own key, or is refused.
func FuzzPEM(f *testing.F) {
	certificate, key := keystoreOfFuzz(f)
	f.Add(append(key, certificate...), "")
	f.Add(certificate, "secret")
	f.Add([]byte("-----BEGIN ENCRYPTED PRIVATE KEY-----\nMAAwAA==\n-----END ENCRYPTED PRIVATE KEY-----\n"), "secret")
	f.Fuzz(func(t *testing.T, text []byte, password string) {
		found, err := keyfile.KeyPair("", text, "", password)
		if err == nil && (found.Leaf == nil || found.PrivateKey == nil) {
			t.Fatalf("half of a pair: %+v", found)
		}
		if pool, err := keyfile.Pool("", text, ""); (pool == nil) == (err == nil) {
			t.Fatalf("authorities %v, error %v", pool, err)
		}
	})
}

// FuzzPKCS12 is FuzzPEM for the other format.
func FuzzPKCS12(f *testing.F) {
	certificate, key := keystoreOfFuzz(f)
	both, err := keyfile.KeyPair("", append(key, certificate...), "", "")
	if err != nil {
		f.Fatal(err)
	}
	quick := pkcs12.Modern.WithIterations(1)
	store, err := quick.Encode(both.PrivateKey, both.Leaf, nil, "secret")
	if err != nil {
		f.Fatal(err)
	}
	trusted, err := quick.EncodeTrustStore([]*x509.Certificate{both.Leaf}, "secret")
	if err != nil {
		f.Fatal(err)
	}

	f.Add(store, "secret")
	f.Add(trusted, "secret")
	f.Add(store, "other")

	f.Fuzz(func(t *testing.T, raw []byte, password string) {
		found, err := keyfile.KeyPair("", raw, password, "")
		if err == nil && (found.Leaf == nil || found.PrivateKey == nil) {
			t.Fatalf("half of a pair: %+v", found)
		}
		if pool, err := keyfile.Pool("", raw, password); (pool == nil) == (err == nil) {
			t.Fatalf("authorities %v, error %v", pool, err)
		}
	})
}

func keystoreOfFuzz(f *testing.F) (certificate, key []byte) {
	f.Helper()
	authority, err := NewAuthority("fuzz", 0)
	if err != nil {
		f.Fatal(err)
	}
	signed, err := authority.Issue("broker", []string{"broker.test"}, 0)
	if err != nil {
		f.Fatal(err)
	}
	return signed.Certificate, signed.Key
}

// FuzzPrincipal: rules and names of any bytes give a user, or an error. Two parts of a name never
// look like one.
func FuzzPrincipal(f *testing.F) {
	f.Add(`RULE:^CN=(.*?),OU=(.*?)$/$1@$2/L,DEFAULT`, "alice", "ops")
	f.Add(`RULE:^CN=([^,\\]*(?:\\.)?).*$/$1/U`, `a,OU=b`, `\`)
	f.Add(`RULE:.*/$0$9${x}\$/`, " #", "")
	f.Fuzz(func(t *testing.T, rules, name, unit string) {
		certificate := subjectOf(unit, name)
		if certificate == nil {
			return
		}
		m, err := NewPrincipalMapper(rules)
		if err != nil {
			return
		}
		if who, err := m.Principal(certificate); err == nil && !strings.HasPrefix(string(who), "User:") {
			t.Fatalf("%q is no user", who)
		}

		plain, err := distinguishedName(certificate.RawSubject)
		if err != nil {
			t.Fatal(err)
		}
		if parts := splitName(plain); len(parts) != 2 {
			t.Fatalf("%q has the parts %q", plain, parts)
		}
	})
}

// splitName splits a distinguished name at the commas that no backslash is before.
func splitName(name string) []string {
	var parts []string
	begin := 0
	escaped := false
	for i, r := range name {
		if r == ',' && !escaped {
			parts = append(parts, name[begin:i])
			begin = i + 1
		}
		escaped = r == '\\' && !escaped
	}
	return append(parts, name[begin:])
}

// FuzzJAAS: what is read of a login module is the same when it is written down and read again. An
// error tells none of the options, of which some are passwords.
func FuzzJAAS(f *testing.F) {
	f.Add(`org.x.PlainLoginModule required username="a\"b" password="p;\\ q" user_x="";`)
	f.Add("C required a=b\n\tc=d ;;")
	f.Add(`C required secret="se cret" "secret`)
	f.Fuzz(func(t *testing.T, text string) {
		options, err := ParseJAAS(text)
		if err != nil {
			if strings.Contains(text, "secret") && strings.Contains(err.Error(), "secret") {
				t.Fatalf("the error tells a secret: %v", err)
			}
			return
		}
		again := "C required"
		for name, value := range options {
			again += " " + quoted(name+"="+value)
		}
		read, err := ParseJAAS(again + ";")
		if err != nil || fmt.Sprint(read) != fmt.Sprint(options) {
			t.Fatalf("%q: %q is %q when it is read again, %v", text, options, read, err)
		}
	})
}

func quoted(word string) string {
	return `"` + strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace(word) + `"`
}
