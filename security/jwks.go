package security

import (
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/rsa"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/go-jose/go-jose/v4"

	"varve/internal/base/textinput"
)

const (
	// maxKeysBytes bounds a JSON Web Key Set.
	maxKeysBytes = 1 << 20
	// minRSABits is the smallest key with which package rsa verifies.
	minRSABits = 1024
)

// A jwks is a JSON Web Key Set (RFC 7517).
type jwks struct {
	keys       []jose.JSONWebKey // that verify signatures
	dropped    []string          // each unusable key, with the reason
	encryption []string          // ids of the keys that are not for signatures, as many providers have
}

var errNotForSignatures = errors.New("the key is not for signatures")

// readKeys reads a key set. An unusable key is no error.
func readKeys(from io.Reader) (set jwks, err error) {
	data, err := io.ReadAll(io.LimitReader(from, maxKeysBytes))
	if err != nil {
		return set, err
	}
	text, err := textinput.Decode("JWKS", data)
	if err != nil {
		return set, err
	}
	var document struct{ Keys []json.RawMessage }
	if err := json.Unmarshal([]byte(text), &document); err != nil {
		if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
			err = fmt.Errorf("line %d: %w", 1+strings.Count(text[:syntax.Offset], "\n"), err)
		}
		return set, fmt.Errorf("it is no set of keys: %w", err)
	}
	if document.Keys == nil {
		return set, errors.New("it is no set of keys: take jwks_uri of the provider's configuration")
	}

	for i, raw := range document.Keys {
		var fields map[string]any
		_ = json.Unmarshal(raw, &fields) // what is no object fails as a key without a type
		id, _ := fields["kid"].(string)
		switch key, err := parseJWK(fields); {
		case errors.Is(err, errNotForSignatures):
			set.encryption = append(set.encryption, id)
		case err != nil:
			set.dropped = append(set.dropped, fmt.Sprintf("key %d (kid %q): %v", i+1, id, err))
		default:
			set.keys = append(set.keys, key)
		}
	}
	return set, nil
}

// toBase64URL converts every variant of base64 to the one that JOSE prescribes.
var toBase64URL = strings.NewReplacer("=", "", "+", "-", "/", "_")

// parseJWK returns a public key for signatures. It ignores certificates and thumbprints: they add
// no trust, and the library rejects some that providers publish.
func parseJWK(fields map[string]any) (key jose.JSONWebKey, err error) {
	operations, _ := fields["key_ops"].([]any)
	if use := fields["use"]; use != nil && use != "" && use != "sig" ||
		len(operations) > 0 && !slices.Contains(operations, "verify") {
		return key, errNotForSignatures
	}

	public := map[string]any{"kty": fields["kty"], "kid": fields["kid"], "crv": fields["crv"]}
	for _, name := range []string{"n", "e", "x", "y"} {
		if number, ok := fields[name].(string); ok {
			public[name] = toBase64URL.Replace(number)
		}
	}
	data, err := json.Marshal(public)
	if err != nil {
		return key, err
	}
	if err := key.UnmarshalJSON(data); err != nil {
		return key, err
	}
	switch k := key.Key.(type) {
	case *ecdsa.PublicKey, ed25519.PublicKey:
	case *rsa.PublicKey:
		if k.N.BitLen() < minRSABits {
			return key, fmt.Errorf("%d bits are too few for RSA", k.N.BitLen())
		}
	default:
		return key, errors.New("it is no RSA, EC or Ed25519 public key")
	}
	return key, nil
}

// checkUsable returns an error if no token can be verified with the set.
func (s jwks) checkUsable() error {
	if len(s.keys) > 0 {
		return nil
	}
	reasons := append([]string{"it has no key that verifies signatures"}, s.dropped...)
	if len(s.encryption) > 0 {
		reasons = append(reasons, fmt.Sprintf("use or key_ops rules out %q", s.encryption))
	}
	return errors.New(strings.Join(reasons, "; "))
}
