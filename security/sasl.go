package security

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/protocol/kafkaerr"
	"varve/metadata"
)

// The mechanisms of SASL that a listener may have, by their registered names.
const (
	Plain       = "PLAIN"
	ScramSHA256 = "SCRAM-SHA-256"
	ScramSHA512 = "SCRAM-SHA-512"
	OAuthBearer = "OAUTHBEARER"
)

// SASL leads the clients of one listener through its mechanisms. It is safe for concurrent use.
type SASL struct {
	// Enabled are the mechanisms that clients may choose (sasl.enabled.mechanisms).
	Enabled []string
	// Access returns the users of the cluster, as they are now.
	Access func() *metadata.Access
	// Passwords are users whom the configuration names, for PLAIN alone (user_NAME in
	// sasl.jaas.config).
	Passwords map[string]string
	// OAuth checks tokens; nil: OAUTHBEARER is not enabled.
	OAuth *OAuth
	// Tokens let clients in by SCRAM as well.
	Tokens Tokens
	// MaxAge is after how long a client has to log in again (connections.max.reauth.ms); 0: never.
	MaxAge time.Duration
	// DecoySeed returns what the salts of unknown names are made from. It should be random, the same
	// on all brokers, and unknown before a login. Nil: each process has its own.
	DecoySeed func() []byte

	formats atomic.Pointer[saltFormats]
}

// A Login is what a client has proved.
type Login struct {
	Principal Principal
	// Until is when it has to prove it again; zero: never.
	Until time.Time
	// ByToken is true for a client that has a delegation token of the principal. It gets no others.
	ByToken bool
	// TokenID is the id of that token.
	TokenID string
}

// An Exchange is one client's way through a mechanism. It is for one goroutine.
type Exchange interface {
	// Step takes the client's next message and returns the answer. done is the login once the
	// client has proved who it is, and nil as long as it has more to say. An error ends the
	// exchange, and may be told to the client.
	Step(message []byte) (answer []byte, done *Login, err *kafkaerr.Error)

	// Attempt returns what the logs may say of a client that was refused.
	Attempt() Attempt
}

// An Attempt is what clients do not hear about their own refusal. It has nothing secret.
type Attempt struct {
	// User is the name that the client has given, if there is such a user. Other names are left
	// out: people type passwords there.
	User string
	// Reason is what was wrong; empty: the error says it.
	Reason string
}

// attemptAs returns the Attempt of a client that has given a name.
func (s *SASL) attemptAs(name string) Attempt {
	_, fixed := s.Passwords[name]
	_, known := s.Access().Users[name]
	if !fixed && !known {
		return Attempt{}
	}
	return Attempt{User: name}
}

// Begin returns the exchange of a mechanism, or UNSUPPORTED_SASL_MECHANISM.
func (s *SASL) Begin(mechanism string) (Exchange, *kafkaerr.Error) {
	if !slices.Contains(s.Enabled, mechanism) {
		return nil, kafkaerr.New(kerr.UnsupportedSaslMechanism, "mechanism %q is not one of %s", mechanism,
			strings.Join(s.Enabled, ", "))
	}

	switch mechanism {
	case Plain:
		return &plainExchange{sasl: s}, nil
	case OAuthBearer:
		return &oauthExchange{oauth: s.OAuth}, nil
	}
	return s.newScram(mechanism), nil
}

// refused is all that a client learns when it is not let in: neither whether there is such a user,
// nor what was wrong.
func refused(mechanism string) *kafkaerr.Error {
	return kafkaerr.New(kerr.SaslAuthenticationFailed,
		"Authentication failed during authentication due to invalid credentials with SASL mechanism %s", mechanism)
}

// errActsForAnother is for a client that has proved to be one user, and asks for the rights of
// another.
var errActsForAnother = kafkaerr.New(kerr.SaslAuthenticationFailed,
	"Authentication failed: Client requested an authorization id that is different from username")

// plainExchange is RFC 4616: one message with name and password.
type plainExchange struct {
	sasl *SASL
	name string // that the client has given
}

// Attempt implements Exchange.
func (p *plainExchange) Attempt() Attempt { return p.sasl.attemptAs(p.name) }

// Step checks the password. As by Kafka, a client is refused that wants to act as another user.
func (p *plainExchange) Step(message []byte) ([]byte, *Login, *kafkaerr.Error) {
	parts := strings.Split(string(message), "\x00")
	if len(parts) != 3 {
		return nil, nil, kafkaerr.New(kerr.SaslAuthenticationFailed,
			"Invalid SASL/PLAIN response: expected 3 tokens, got %d", len(parts))
	}

	actsFor := parts[0]
	name := parts[1]
	password := parts[2]
	p.name = name

	// The password is checked before actsFor: only a client that has proved to be a user hears that
	// it cannot act for another.
	switch {
	case name == "" || password == "":
		return nil, nil, kafkaerr.New(kerr.SaslAuthenticationFailed,
			"Authentication failed: name or password not specified")
	case !p.sasl.checkPassword(name, password):
		return nil, nil, kafkaerr.New(kerr.SaslAuthenticationFailed,
			"Authentication failed: Invalid username or password")
	case actsFor != "" && actsFor != name:
		return nil, nil, errActsForAnother
	}
	return []byte{}, &Login{Principal: User(name)}, nil
}

// ParseJAAS reads the options of a login module as sasl.jaas.config has them: a class, a flag, and
// name="value" pairs, with a semicolon at the end. Its errors have nothing of the options: some are
// passwords.
func ParseJAAS(text string) (map[string]string, error) {
	words, err := splitJAAS(text)
	if err != nil {
		return nil, err
	}
	if len(words) < 2 {
		return nil, errors.New("want CLASS required NAME=\"VALUE\" …;")
	}

	// The first two words are the module's class and its flag. Varve does not need them: the
	// listener's settings name the mechanism.
	options := map[string]string{}
	for i, word := range words[2:] {
		name, value, found := strings.Cut(word, "=")
		if !found {
			return nil, fmt.Errorf("option %d is not NAME=\"VALUE\"", i+1)
		}
		options[name] = value
	}
	return options, nil
}

// jaasSpace has the characters that separate the words of an entry.
const jaasSpace = " \t\r\n"

// besideEquals returns true if the white space at text[i] comes right before or after an equals
// sign.
func besideEquals(text string, i int) bool {
	return strings.HasSuffix(strings.TrimRight(text[:i], jaasSpace), "=") ||
		strings.HasPrefix(strings.TrimLeft(text[i:], jaasSpace), "=")
}

// splitJAAS returns the words of one entry. White space or a semicolon ends a word, except between
// single or double quotes, and beside an equals sign. The quotes are dropped, so name = "a b" is
// the one word name=a b. Between quotes, a backslash makes the next character an ordinary one.
func splitJAAS(text string) ([]string, error) {
	var words []string
	var word strings.Builder
	var quote rune // the one that is open; 0: none is
	escaped := false
	begun := false // a word, perhaps an empty one in quotes

	for i, r := range text {
		switch {
		case escaped:
			word.WriteRune(r)
			escaped = false
		case quote != 0 && r == '\\':
			escaped = true
		case quote != 0 && r == quote:
			quote = 0
		case quote == 0 && (r == '"' || r == '\''):
			quote = r
			begun = true
		case quote == 0 && strings.ContainsRune(jaasSpace, r) && besideEquals(text, i):
			// The word goes on after the space.
		case quote != 0 || !strings.ContainsRune(jaasSpace+";", r):
			word.WriteRune(r)
			begun = true
		default:
			if begun {
				words = append(words, word.String())
			}
			word.Reset()
			begun = false
			if r == ';' && strings.TrimSpace(text[i+1:]) != "" {
				return nil, errors.New("there is more than one login module")
			}
		}
	}
	if quote != 0 || begun {
		return nil, errors.New("it does not end with a semicolon")
	}
	return words, nil
}
