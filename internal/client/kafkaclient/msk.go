package kafkaclient

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	awsconfig "github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/credentials/stscreds"
	"github.com/aws/aws-sdk-go-v2/service/sts"
	"github.com/twmb/franz-go/pkg/sasl"
	saslaws "github.com/twmb/franz-go/pkg/sasl/aws"

	"varve/internal/auth/awscreds"
	"varve/security"
)

const mskIAM = "AWS_MSK_IAM"

// newMSKLogin signs with the AWS SDK's default credentials, or as the options of IAMLoginModule say.
func newMSKLogin(jaas string) (sasl.Mechanism, error) {
	options, err := security.ParseJAAS(cmp.Or(jaas, "login required;"))
	if err != nil {
		return nil, fmt.Errorf("sasl.jaas.config: %w", err)
	} else if options["awsRoleAccessKeyId"] != "" {
		return nil, errors.New("awsRoleAccessKeyId is not supported: name a profile with awsProfileName")
	}
	load := []func(*awsconfig.LoadOptions) error{awsconfig.WithRegion(options["awsStsRegion"]),
		awsconfig.WithDefaultRegion("us-east-1"), awsconfig.WithSharedConfigProfile(options["awsProfileName"])}
	cfg, err := awsconfig.LoadDefaultConfig(context.Background(), load...)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", mskIAM, err)
	}

	cfg.Credentials = awscreds.New(awscreds.DefaultChain(load...), awscreds.DefaultReread)
	if role := options["awsRoleArn"]; role != "" {
		assumed := stscreds.NewAssumeRoleProvider(sts.NewFromConfig(cfg), role, func(o *stscreds.AssumeRoleOptions) {
			o.RoleSessionName = cmp.Or(options["awsRoleSessionName"], "varve")
			if id := options["awsRoleExternalId"]; id != "" {
				o.ExternalID = &id
			}
		})
		cfg.Credentials = awscreds.New(assumed, awscreds.DefaultReread)
	}
	return saslaws.ManagedStreamingIAM(func(ctx context.Context) (saslaws.Auth, error) {
		c, err := cfg.Credentials.Retrieve(ctx)
		return saslaws.Auth{AccessKey: c.AccessKeyID, SecretKey: c.SecretAccessKey, SessionToken: c.SessionToken}, err
	}), nil
}
