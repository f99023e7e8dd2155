package security

import (
	"testing"
	"time"

	"github.com/xdg-go/scram"

	"varve/internal/protocol/kafkaerr"
	"varve/metadata"
)

// usersOfTest has alice, whose password is "wonder land", in the cluster, and bob in the settings.
func usersOfTest(t testing.TB) *SASL {
	t.Helper()
	credential, err := NewCredential(metadata.SCRAMSHA256, "wonder land", MinIterations)
	if err != nil {
		t.Fatal(err)
	}
	access := &metadata.Access{Users: map[string]map[metadata.SCRAMMechanism]metadata.SCRAMCredential{
		"alice": {metadata.SCRAMSHA256: credential}}}
	return &SASL{Enabled: []string{Plain, ScramSHA256}, Access: func() *metadata.Access { return access },
		Passwords: map[string]string{"bob": "builder"}}
}

// TestNobodyActsForAnother: a client may name the user whose rights it wants (RFC 4422). As with
// Kafka, that has to be itself, by any mechanism.
func TestNobodyActsForAnother(t *testing.T) {
	users := usersOfTest(t)
	provider := newProvider(t)
	oauth, err := NewOAuth(OAuthConfig{JWKSEndpointURL: provider.server.URL, ExpectedIssuer: "i",
		JWKSEndpointRefresh: time.Hour, ExpectedAudience: "a"})
	if err != nil {
		t.Fatal(err)
	}
	token := provider.sign(map[string]any{"iss": "i", "aud": "a", "sub": "alice", "exp": time.Now().Unix() + 60})

	for mechanism, logIn := range map[string]func(actsFor string) (*Login, *kafkaerr.Error){
		Plain: func(actsFor string) (*Login, *kafkaerr.Error) {
			_, done, refusal := (&plainExchange{sasl: users}).Step([]byte(actsFor + "\x00alice\x00wonder land"))
			return done, refusal
		},
		ScramSHA256: func(actsFor string) (*Login, *kafkaerr.Error) { return talkSCRAM(t, users, actsFor) },
		OAuthBearer: func(actsFor string) (*Login, *kafkaerr.Error) {
			header := "n,"
			if actsFor != "" {
				header += "a=" + actsFor
			}
			_, done, refusal := (&oauthExchange{oauth: oauth}).Step(append([]byte(header), token[len("n,"):]...))
			return done, refusal
		},
	} {
		for actsFor, allowed := range map[string]bool{"": true, "alice": true, "bob": false} {
			if done, refusal := logIn(actsFor); allowed != (done != nil) || allowed != (refusal == nil) {
				t.Errorf("%s: alice acts for %q: %v, %v", mechanism, actsFor, done, refusal)
			}
		}
	}
}

// talkSCRAM logs alice in.
func talkSCRAM(t *testing.T, users *SASL, actsFor string) (done *Login, refusal *kafkaerr.Error) {
	t.Helper()
	client, err := scram.SHA256.NewClientUnprepped("alice", "wonder land", actsFor)
	if err != nil {
		t.Fatal(err)
	}
	talk := client.NewConversation()
	x := users.newScram(ScramSHA256)
	var answer []byte
	for done == nil && refusal == nil {
		message, err := talk.Step(string(answer))
		if err != nil {
			t.Fatal(err)
		}
		answer, done, refusal = x.Step([]byte(message))
	}
	return done, refusal
}
