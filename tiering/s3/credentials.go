package s3

import (
	"context"
	"fmt"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/retry"
	"github.com/aws/aws-sdk-go-v2/credentials/ec2rolecreds"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/smithy-go/middleware"

	"varve/internal/auth/awscreds"
	"varve/tiering"
)

// dropExpired has a request that is refused for expired credentials go again with new ones. The store's clock may be
// ahead of this machine's.
func dropExpired(o *s3.Options, keys *awscreds.Provider) {
	drop := middleware.DeserializeMiddlewareFunc("DropExpiredCredentials",
		func(ctx context.Context, in middleware.DeserializeInput, next middleware.DeserializeHandler) (
			middleware.DeserializeOutput, middleware.Metadata, error) {
			out, metadata, err := next.HandleDeserialize(ctx, in)
			keys.Drop(err)
			return out, metadata, err
		})

	o.APIOptions = append(o.APIOptions, func(stack *middleware.Stack) error {
		return stack.Deserialize.Add(drop, middleware.Before)
	})
	o.Retryer = retry.AddWithErrorCodes(o.Retryer, awscreds.ExpiredToken)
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
