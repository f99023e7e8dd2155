package s3

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/ratelimit"
	"github.com/aws/aws-sdk-go-v2/aws/retry"
	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/smithy-go/middleware"

	"varve/internal/auth/awscreds"
	"varve/internal/bucket/objstore"
	"varve/internal/bucket/transport"
	"varve/tiering"
)

const (
	// defaultRegion is taken for a custom endpoint that names none: most such stores accept any.
	defaultRegion = "us-east-1"
	// credentialsTimeout is how long the search for credentials may take.
	credentialsTimeout = 5 * time.Second
)

// timing is what tests do not wait for.
type timing struct {
	answer time.Duration // for which a store may be silent while it owes one
	keys   time.Duration // after which credentials are looked for again
}

func init() {
	objstore.Drivers["s3"] = Open
	objstore.Endpoints["s3"] = resolveEndpoint
}

// Open returns the bucket of an s3:// URL after it has asked whether it is there.
func Open(ctx context.Context, u *url.URL) (tiering.Bucket, error) {
	return open(ctx, u, timing{answer: transport.AnswerTimeout, keys: awscreds.DefaultReread})
}

func open(ctx context.Context, u *url.URL, wait timing) (tiering.Bucket, error) {
	if u.Host == "" {
		return nil, fmt.Errorf("bucket %s: want s3://bucket/prefix", tiering.Place(u))
	}
	sse, err := objstore.ParseEncryption(u, "endpoint", "region", "path-style", "profile")
	if err != nil {
		return nil, err
	}

	q := u.Query()
	// The SDK adds AWS_CA_BUNDLE only to a client of its own type.
	client := awshttp.NewBuildableClient().WithTransportOptions(func(t *http.Transport) {
		transport.Configure(t)
		t.ResponseHeaderTimeout = wait.answer
	})
	load := append(loadOptions(q), config.WithHTTPClient(client))

	cfg, err := config.LoadDefaultConfig(ctx, load...)
	if err != nil {
		return nil, fmt.Errorf("bucket %s: %w", tiering.Place(u), err)
	}
	if err := findCredentials(ctx, cfg.Credentials); err != nil {
		return nil, fmt.Errorf("bucket %s: %w", tiering.Place(u), err)
	}

	keys := awscreds.New(awscreds.DefaultChain(load...), wait.keys)
	cfg.Credentials = keys

	b := &bucket{name: u.Host, prefix: objstore.PrefixOf(u), silence: wait.answer, sse: newEncryption(sse)}

	b.client = s3.NewFromConfig(cfg, func(o *s3.Options) {
		setOptions(o, q)
		dropExpired(o, keys)
	})
	endpoint := b.client.Options().BaseEndpoint
	isGoogle := strings.Contains(aws.ToString(endpoint), "storage.googleapis.com")
	switch {
	case endpoint == nil:
		b.amazon = true
		b.sums.TakesOwn()
	case isGoogle: // whose documentation of PUT knows Content-MD5 only
		b.sums.TakesMD5()
	}

	if err := b.reach(ctx); err != nil {
		return nil, fmt.Errorf("bucket %s %w", tiering.Place(u), err)
	}
	if isGoogle {
		return googleBucket{bucket: b}, nil
	}
	return b, nil
}

// loadOptions returns what a URL tells the SDK about its configuration.
func loadOptions(q url.Values) (load []func(*config.LoadOptions) error) {
	if region := q.Get("region"); region != "" {
		load = append(load, config.WithRegion(region))
	}
	if profile := q.Get("profile"); profile != "" { // it counts before keys in the environment
		load = append(load, config.WithSharedConfigProfile(profile))
	}
	return load
}

// resolveEndpoint returns the endpoint that the SDK takes from a profile or from its variables.
func resolveEndpoint(ctx context.Context, u *url.URL) (string, error) {
	cfg, err := config.LoadDefaultConfig(ctx, loadOptions(u.Query())...)
	if err != nil {
		return "", err
	}
	return aws.ToString(s3.NewFromConfig(cfg).Options().BaseEndpoint), nil
}

// reach checks that the bucket answers. HEAD needs the right to list the whole bucket, and a
// refusal of it names no reason. Then reach lists the prefix, for which the credentials may have
// the right.
func (b *bucket) reach(ctx context.Context) error {
	_, err := b.client.HeadBucket(ctx, &s3.HeadBucketInput{Bucket: &b.name})
	var head, list *tiering.Refusal
	if err = failed("head", "", err); errors.Is(err, tiering.ErrNotFound) {
		return errors.New("does not exist: make it, or correct the URL")
	}
	if err == nil || errors.Is(err, tiering.ErrUnavailable) || !errors.As(err, &head) {
		return unopened(err)
	}

	_, err = b.client.ListObjectsV2(ctx, &s3.ListObjectsV2Input{Bucket: &b.name, Prefix: &b.prefix,
		MaxKeys: aws.Int32(1)})
	if err = failed("list", "", err); errors.As(err, &list) {
		list.Region = cmp.Or(list.Region, head.Region)
	}
	return unopened(err)
}

func unopened(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("cannot be opened: %w", err)
}

// setOptions sets what the URL and our kind of use ask for.
func setOptions(o *s3.Options, q url.Values) {
	if endpoint := q.Get("endpoint"); endpoint != "" {
		if !strings.Contains(endpoint, "://") {
			endpoint = "https://" + endpoint
		}
		o.BaseEndpoint = &endpoint
	}

	custom := o.BaseEndpoint != nil // which the SDK's environment variables may also have set
	if custom {
		o.Region = cmp.Or(o.Region, defaultRegion)
		// The SDK's own checksums, as trailers, are more than some stores understand; we send
		// CRC32C in the header.
		o.RequestChecksumCalculation = aws.RequestChecksumCalculationWhenRequired
		o.APIOptions = append(o.APIOptions, signNoEncoding)
	}

	// Readers check the bytes themselves. The SDK could do so only for whole objects, which are
	// rarely read.
	o.ResponseChecksumValidation = aws.ResponseChecksumValidationWhenRequired
	o.UsePathStyle = q.Get("path-style") == "true" || custom && q.Get("path-style") != "false"

	// The SDK would send "Expect: 100-continue" with large bodies, and not wait: its requests name no HTTP version.
	// MinIO resets such a connection as soon as it has refused the request, and the reason may be lost.
	o.ContinueHeaderThresholdBytes = -1

	// A conditional put that met a deletion is to be sent again.
	o.Retryer = retry.AddWithErrorCodes(retry.NewStandard(func(r *retry.StandardOptions) {
		r.MaxAttempts = objstore.MaxAttempts
		r.Backoff = retry.BackoffDelayerFunc(pause)
		r.RateLimiter = ratelimit.None // else an outage uses up the retries of what comes after it
	}), "ConditionalRequestConflict")
}

// signNoEncoding leaves Accept-Encoding out of a request and its signature: Google's front end
// rewrites that header, and then no signature over it is right. The transport asks for no
// compression either.
func signNoEncoding(stack *middleware.Stack) error {
	_, _ = stack.Finalize.Remove("DisableAcceptEncodingGzip") // only some operations have it
	return nil
}

func pause(attempt int, _ error) (time.Duration, error) { return objstore.Pause(attempt), nil }
