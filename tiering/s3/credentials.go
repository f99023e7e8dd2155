package s3

import (
	"context"
	"fmt"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/credentials/ec2rolecreds"

	"varve/tiering"
)

// freshKeys provides the credentials that the SDK finds, and looks again now and then: keys are
// replaced, by people and by secret managers that write files, while the SDK reads a file once. The
// credentials' cache calls it, one call at a time.
type freshKeys struct {
	load  []func(*config.LoadOptions) error
	every time.Duration
	last  aws.Credentials // that do not expire by themselves
}

// Retrieve implements aws.CredentialsProvider.
func (f *freshKeys) Retrieve(ctx context.Context) (aws.Credentials, error) {
	cfg, err := config.LoadDefaultConfig(ctx, f.load...)
	if err != nil {
		return f.keep(err)
	}

	keys, err := cfg.Credentials.Retrieve(ctx)
	if err != nil {
		return f.keep(err)
	}

	// Credentials with an end are renewed when it comes. Others get an end here, so
	// that the cache asks for them again.
	if !keys.CanExpire {
		f.last = keys
		return f.keep(nil)
	}
	return keys, nil
}

// keep returns the last keys until the next look. Without any it returns err: a file that is just
// being replaced is no reason to have none.
func (f *freshKeys) keep(err error) (aws.Credentials, error) {
	if !f.last.HasKeys() {
		return aws.Credentials{}, err
	}
	keys := f.last
	keys.CanExpire = true
	keys.Expires = time.Now().Add(f.every)
	return keys, nil
}

// findCredentials fails with ErrNoCredentials if nothing provides any. The last place where the SDK
// looks is the metadata service of a machine at Amazon: elsewhere nobody answers there, which must
// not look like a store that cannot be reached. Other providers may be away for a while, and the
// first request says so.
func findCredentials(ctx context.Context, from aws.CredentialsProvider) error {
	if !aws.IsCredentialsProvider(from, (*ec2rolecreds.Provider)(nil)) {
		return nil
	}

	looking, cancel := context.WithTimeout(ctx, credentialsTimeout)
	defer cancel()
	_, err := from.Retrieve(looking)
	if err == nil || ctx.Err() != nil {
		return ctx.Err()
	}

	return fmt.Errorf("%w: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or give the machine a role",
		tiering.ErrNoCredentials)
}
