// Package awscreds provides the AWS credentials with which Varve signs: for S3, Glue, RDS and MSK.
package awscreds

import (
	"context"
	"errors"
	"strings"
	"sync"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/config"
	"golang.org/x/sync/singleflight"
)

const (
	// expiryWindow is how long before their expiry credentials are renewed. It covers a clock that is behind, and an
	// outage of their issuer.
	expiryWindow = 5 * time.Minute
	// renewalPause is the least time between two renewals of credentials that expire.
	renewalPause = 10 * time.Second
	fetchTimeout = time.Minute

	// DefaultReread is the usual argument of New.
	DefaultReread = time.Minute
)

// A Provider caches credentials. It renews them early, and keeps those that are valid while that fails. It is safe for
// concurrent use.
type Provider struct {
	source   aws.CredentialsProvider
	reread   time.Duration
	renewals singleflight.Group

	mu struct {
		sync.Mutex
		keys    aws.Credentials
		fetched time.Time // when the last attempt ended
	}
}

// New returns a Provider of the credentials of source, which must not cache them. Those without an expiry are fetched
// again after reread, because people replace the keys in files.
func New(source aws.CredentialsProvider, reread time.Duration) *Provider {
	return &Provider{source: source, reread: reread}
}

// DefaultChain returns a source for New that looks where the AWS SDK does. It loads the configuration each time: the
// SDK reads files only once, and caches credentials until they have expired.
func DefaultChain(load ...func(*config.LoadOptions) error) aws.CredentialsProvider {
	return aws.CredentialsProviderFunc(func(ctx context.Context) (aws.Credentials, error) {
		cfg, err := config.LoadDefaultConfig(ctx, load...)
		if err != nil {
			return aws.Credentials{}, err
		}
		return cfg.Credentials.Retrieve(ctx)
	})
}

// Retrieve implements aws.CredentialsProvider. It waits for no renewal while it has temporary credentials that are
// valid.
func (p *Provider) Retrieve(ctx context.Context) (aws.Credentials, error) {
	keys, isDue := p.cached()
	if !isDue {
		return keys, nil
	}

	renewed := p.renewals.DoChan("", func() (any, error) { return p.renew(context.WithoutCancel(ctx)) })
	if keys.CanExpire && isValid(keys) {
		return keys, nil
	}

	select {
	case result := <-renewed:
		keys, _ = result.Val.(aws.Credentials)
		return keys, result.Err
	case <-ctx.Done():
		return aws.Credentials{}, ctx.Err()
	}
}

// cached returns the last credentials, and whether to fetch new ones. Fresh ones count even if they seem expired: this
// machine's clock may be ahead, and EC2 extends credentials that it cannot replace.
func (p *Provider) cached() (_ aws.Credentials, isDue bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	keys, age := p.mu.keys, time.Since(p.mu.fetched)
	switch {
	case !keys.HasKeys():
		return keys, true
	case keys.CanExpire:
		return keys, time.Until(keys.Expires) < expiryWindow && age >= renewalPause
	}
	return keys, age >= p.reread
}

func isValid(keys aws.Credentials) bool { return keys.HasKeys() && !keys.Expired() }

// renew fails only if it leaves no valid credentials.
func (p *Provider) renew(ctx context.Context) (aws.Credentials, error) {
	ctx, cancel := context.WithTimeout(ctx, fetchTimeout)
	defer cancel()
	keys, err := p.source.Retrieve(ctx)

	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.fetched = time.Now()
	if err != nil && isValid(p.mu.keys) {
		return p.mu.keys, nil
	}
	if err != nil {
		keys = aws.Credentials{}
	}
	p.mu.keys = keys
	return keys, err
}

// Drop has the next Retrieve wait for new credentials, if err says that a service has found the last ones expired.
func (p *Provider) Drop(err error) {
	var refusal interface{ ErrorCode() string }
	if !errors.As(err, &refusal) || !strings.HasPrefix(refusal.ErrorCode(), ExpiredToken) {
		return
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.keys = aws.Credentials{}
}

// ExpiredToken is the error code of S3 for temporary credentials that have expired. That of Glue begins with it.
const ExpiredToken = "ExpiredToken"
