package security

import (
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/rand"
	"crypto/subtle"
	"encoding/base64"
	"hash"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/xdg-go/scram"

	"varve/internal/protocol/kafkaerr"
	"varve/metadata"
)

const (
	// MinIterations is how often a password is hashed at least (ScramMechanism).
	MinIterations = 4096
	// MaxIterations bounds that: each iteration makes a guess dearer, and each login of a client,
	// too.
	MaxIterations = 16384

	saltBytes = 32
)

// hashes are those of the SCRAM mechanisms.
var hashes = map[string]scram.HashGeneratorFcn{ScramSHA256: scram.SHA256, ScramSHA512: scram.SHA512}

// numbers are those of the SCRAM mechanisms on the wire.
var numbers = map[string]metadata.SCRAMMechanism{ScramSHA256: metadata.SCRAMSHA256, ScramSHA512: metadata.SCRAMSHA512}

// scramExchange is RFC 5802.
type scramExchange struct {
	sasl      *SASL
	mechanism string
	talk      *scram.ServerConversation // reads the client's first message, and answers it
	kept      scram.StoredCredentials   // of the user or token that is named there
	// find returns what a client proves that has the password of a user or token, and what that is
	// compared with.
	find  func(name string) (Login, scram.StoredCredentials)
	login Login // what the client has proved once its proof is right
	// first is the client's first message without the GS2 header, and challenge the answer to it;
	// both are empty before that.
	first, challenge string
	byToken          bool // the first message names a delegation token
}

func (s *SASL) newScram(mechanism string) *scramExchange {
	x := &scramExchange{sasl: s, mechanism: mechanism}
	x.find = func(name string) (Login, scram.StoredCredentials) {
		if x.byToken {
			return s.loginByToken(name, mechanism)
		}
		return Login{Principal: User(name)}, s.credentialOf(name, mechanism)
	}

	server, err := hashes[mechanism].NewServer(func(name string) (scram.StoredCredentials, error) {
		x.login, x.kept = x.find(name)
		return x.kept, nil
	})
	if err != nil { // it has nothing that could fail
		panic(err)
	}

	x.talk = server.NewConversation()
	return x
}

// Step answers the first message with a challenge, and the last one with whether the client is let
// in. The challenge does not tell whether there is such a user.
func (x *scramExchange) Step(message []byte) ([]byte, *Login, *kafkaerr.Error) {
	// The client has got its challenge already, so this is its last message.
	if x.challenge != "" {
		signature, proven := x.verify(string(message))
		if !proven || !x.stands() {
			return nil, nil, refused(x.mechanism)
		}
		return []byte("v=" + signature), &x.login, nil
	}

	x.byToken = namesToken(string(message))
	challenge, err := x.talk.Step(string(message))
	if err != nil {
		return nil, nil, refused(x.mechanism)
	}

	if actsFor := x.talk.AuthzID(); actsFor != "" && actsFor != x.talk.Username() {
		return nil, nil, errActsForAnother
	}

	// The client's proof is over this message without its GS2 header, which has the first two
	// fields (RFC 5802).
	x.first = strings.SplitN(string(message), ",", 3)[2]
	x.challenge = challenge
	return []byte(challenge), nil, nil
}

// Attempt implements Exchange.
func (x *scramExchange) Attempt() Attempt {
	if x.byToken {
		return Attempt{}
	}
	return x.sasl.attemptAs(x.talk.Username())
}

// stands returns true if the user or token has the same password as when the client began, which
// may be long ago.
func (x *scramExchange) stands() bool {
	_, now := x.find(x.talk.Username())
	return hmac.Equal(now.StoredKey, x.kept.StoredKey)
}

// namesToken returns true if the name in a client's first message is the id of a delegation token.
// Clients say so in an extension after the nonce (ScramExtensions).
func namesToken(message string) bool {
	fields := strings.Split(message, ",")
	return slices.ContainsFunc(fields[min(len(fields), 4):], func(extension string) bool {
		return strings.EqualFold(extension, "tokenauth=true")
	})
}

// verify checks the client's last message. proven is true if the client knows the password; then
// signature proves to it that the server knows the user.
//
// The nonce in the message may have more in front of the challenge's: librdkafka before 2.6.1, and
// so kcat in most packages, repeats its own there. Kafka refuses that since 3.8.1. The proof is
// over the whole exchange, with the challenge in it, so that nothing old can be sent again.
func (x *scramExchange) verify(message string) (signature string, proven bool) {
	end := strings.LastIndex(message, ",p=")
	if end < 0 {
		return "", false
	}
	withoutProof := message[:end]
	fields := strings.Split(withoutProof, ",")
	nonce, _, _ := strings.Cut(strings.TrimPrefix(x.challenge, "r="), ",")
	if len(fields) < 2 || !strings.HasPrefix(fields[1], "r=") || !strings.HasSuffix(fields[1], nonce) {
		return "", false
	}

	newHash := hashes[x.mechanism]
	proof, err := base64.StdEncoding.DecodeString(message[end+len(",p="):])
	if err != nil || len(proof) != newHash().Size() {
		return "", false
	}

	// The proof is the client's key, hidden by a signature that only this exchange has.
	said := x.first + "," + x.challenge + "," + withoutProof
	key := make([]byte, len(proof))
	subtle.XORBytes(key, proof, mac(newHash, x.kept.StoredKey, said))
	stored := newHash()
	stored.Write(key)
	if !hmac.Equal(stored.Sum(nil), x.kept.StoredKey) {
		return "", false
	}
	return base64.StdEncoding.EncodeToString(mac(newHash, x.kept.ServerKey, said)), true
}

// mac returns the HMAC of a text.
func mac(newHash func() hash.Hash, key []byte, text string) []byte {
	m := hmac.New(newHash, key)
	m.Write([]byte(text))
	return m.Sum(nil)
}

// credentialOf returns what is kept of a user's password. Names that nobody has get something that
// no password fits.
func (s *SASL) credentialOf(name, mechanism string) scram.StoredCredentials {
	decoy := s.decoy(name, mechanism, s.saltFormats()) // for every name, so that all take as long
	if c, ok := s.Access().Users[name][numbers[mechanism]]; ok {
		return scram.StoredCredentials{KeyFactors: scram.KeyFactors{Salt: string(c.Salt), Iters: int(c.Iterations)},
			StoredKey: c.StoredKey, ServerKey: c.ServerKey}
	}
	return decoy
}

// loginByToken returns the login that a delegation token is good for, and the credentials that the
// client's proof is compared with. For an id that no token has, those are credentials that no
// password fits.
func (s *SASL) loginByToken(id, mechanism string) (Login, scram.StoredCredentials) {
	nobody := s.decoy("token\x00"+id, mechanism, nil) // unlike the decoy of a user of that name
	token, password, found := s.tokenFor(id)
	if !found {
		return Login{}, nobody
	}

	// The challenge has the same salt as for an id that no token has. So strangers cannot find
	// out which ids there are.
	kept, err := derive(mechanism, password, nobody.KeyFactors)
	if err != nil { // only for factors that SCRAM does not allow
		return Login{}, nobody
	}
	return Login{Principal: Principal(token.Owner), Until: token.Expires, ByToken: true, TokenID: id}, kept
}

func random(n int) []byte {
	b := make([]byte, n)
	_, _ = rand.Read(b) // never fails
	return b
}

// checkPassword returns true if a password is the user's: in the configuration, or in the cluster
// by either SCRAM mechanism.
func (s *SASL) checkPassword(name, password string) bool {
	if fixed, ok := s.Passwords[name]; ok {
		return subtle.ConstantTimeCompare([]byte(fixed), []byte(password)) == 1
	}

	// An administrator may have given the user a credential of one mechanism only.
	for _, mechanism := range []string{ScramSHA512, ScramSHA256} {
		known := s.credentialOf(name, mechanism)
		given, err := derive(mechanism, password, known.KeyFactors)
		if err == nil && subtle.ConstantTimeCompare(given.StoredKey, known.StoredKey) == 1 {
			return true
		}
	}
	return false
}

// NewCredential returns what is kept of a new password.
func NewCredential(mechanism metadata.SCRAMMechanism, password string, iterations int32) (metadata.SCRAMCredential,
	error) {
	name := ScramSHA256
	if mechanism == metadata.SCRAMSHA512 {
		name = ScramSHA512
	}

	factors := scram.KeyFactors{Salt: string(random(saltBytes)), Iters: int(iterations)}
	c, err := derive(name, password, factors)
	return metadata.SCRAMCredential{Salt: []byte(factors.Salt), Iterations: iterations, StoredKey: c.StoredKey,
		ServerKey: c.ServerKey}, err
}

// derive hashes a password. As Kafka, it takes the bytes as they are: SASLprep would refuse some
// passwords that Kafka's clients send.
func derive(mechanism, password string, factors scram.KeyFactors) (scram.StoredCredentials, error) {
	client, err := hashes[mechanism].NewClientUnprepped("", password, "")
	if err != nil {
		return scram.StoredCredentials{}, err
	}
	return client.GetStoredCredentialsWithError(factors)
}

// CredentialOf returns what is kept of a password that a client has salted and hashed itself, as
// kafka-configs does (ScramFormatter.storedKey, serverKey).
func CredentialOf(mechanism metadata.SCRAMMechanism, salted, salt []byte, iterations int32) metadata.SCRAMCredential {
	newHash := hashes[ScramSHA256]
	if mechanism == metadata.SCRAMSHA512 {
		newHash = hashes[ScramSHA512]
	}
	stored := newHash()
	stored.Write(mac(newHash, salted, "Client Key"))
	return metadata.SCRAMCredential{Salt: salt, Iterations: iterations, StoredKey: stored.Sum(nil),
		ServerKey: mac(newHash, salted, "Server Key")}
}

// CheckIterations refuses a number outside of what Kafka takes.
func CheckIterations(n int32) *kafkaerr.Error {
	switch {
	case n < MinIterations:
		return kafkaerr.New(kerr.UnacceptableCredential, "Too few iterations")
	case n > MaxIterations:
		return kafkaerr.New(kerr.UnacceptableCredential, "Too many iterations")
	}
	return nil
}

// SaltPassword returns what a client sends of a new password (ScramFormatter.hi).
func SaltPassword(mechanism metadata.SCRAMMechanism, password string, salt []byte, iterations int32) []byte {
	newHash := hashes[ScramSHA256]
	if mechanism == metadata.SCRAMSHA512 {
		newHash = hashes[ScramSHA512]
	}
	salted, err := pbkdf2.Key(newHash, password, salt, int(iterations), newHash().Size())
	if err != nil { // only for a length that no hash has
		panic(err)
	}
	return salted
}
