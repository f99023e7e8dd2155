package security

import (
	"crypto/hmac"
	"crypto/sha256"
	"sync"

	"varve/metadata"
)

// Passwords checks the passwords of requests that bring one each time, as those of HTTP do. To hash
// a password as SCRAM wants it takes milliseconds, so Passwords remembers which ones were right,
// until their users change. It is safe for concurrent use.
type Passwords struct {
	// SASL checks the passwords that are not remembered. Only its Access has to be set.
	SASL *SASL

	mu    sync.Mutex
	right map[string]rightPassword // by user
}

// A rightPassword is a hash of one, by passwordKey.
type rightPassword struct {
	hash []byte
	keys [2]string // the stored keys that it was checked against
}

// passwordKey makes the hashes useless to other processes.
var passwordKey = random(sha256.Size)

func (p *Passwords) storedKeys(name string) [2]string {
	user := p.SASL.Access().Users[name]
	return [2]string{string(user[metadata.SCRAMSHA256].StoredKey), string(user[metadata.SCRAMSHA512].StoredKey)}
}

// Cached returns true if Check has accepted the password, and the user's credentials are still the same. It is quick.
func (p *Passwords) Cached(name, password string) bool {
	p.mu.Lock()
	known := p.right[name]
	p.mu.Unlock()
	return hmac.Equal(mac(sha256.New, passwordKey, password), known.hash) && known.keys == p.storedKeys(name)
}

// Check returns true if a password is the user's.
func (p *Passwords) Check(name, password string) bool {
	if p.Cached(name, password) {
		return true
	}
	// The keys are read first, so that a change during the check invalidates the entry.
	entry := rightPassword{mac(sha256.New, passwordKey, password), p.storedKeys(name)}

	// Only users whom the cluster has are remembered, so there are never more than those.
	if !p.SASL.checkPassword(name, password) {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.right == nil {
		p.right = map[string]rightPassword{}
	}
	p.right[name] = entry
	return true
}
