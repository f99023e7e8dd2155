// Package rdsauth signs the tokens with which IAM identities log in to Amazon RDS and Aurora.
package rdsauth

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"regexp"
	"strconv"

	awsconfig "github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/credentials/processcreds"
	"github.com/aws/aws-sdk-go-v2/feature/rds/auth"

	"varve/internal/auth/awscreds"
)

// A Login is whom a token admits, and where.
type Login struct {
	Host   string
	Port   uint16
	User   string
	Region string // empty: that in Host, or else that of the AWS configuration
}

// regionInHost fits the endpoints of instances, clusters and proxies. Some in China have the region after "rds".
var regionInHost = regexp.MustCompile(`\.([a-z]+(?:-[a-z]+)+-\d+)\.(?:rds\.)?amazonaws\.com(?:\.cn)?\.?$`)

// A Signer makes the tokens of a Login. It is safe for concurrent use.
type Signer struct {
	login       Login
	region      func(*awsconfig.LoadOptions) error
	credentials *awscreds.Provider
}

// NewSigner returns a Signer with the credentials of the AWS SDK's default chain. It looks for none yet.
func NewSigner(l Login) *Signer {
	region := awsconfig.WithRegion(cmp.Or(l.Region, regionOf(l.Host)))
	keys := awscreds.New(awscreds.DefaultChain(region), 0) // a token is made when the last one was refused, too
	return &Signer{login: l, region: region, credentials: keys}
}

// Token returns a password that holds for 15 minutes, or until its credentials expire. It may use the network. Errors
// contain neither token nor credentials.
func (s *Signer) Token(ctx context.Context) (string, error) {
	l := s.login
	cfg, err := awsconfig.LoadDefaultConfig(ctx, s.region)
	if err != nil {
		return "", fmt.Errorf("read the AWS configuration: %w", err)
	}
	if cfg.Region == "" {
		return "", fmt.Errorf("the host %s names no region, and AWS_REGION is not set: write the region in place of "+
			"auto", l.Host)
	}

	endpoint := net.JoinHostPort(l.Host, strconv.Itoa(int(l.Port)))
	token, err := auth.BuildAuthToken(ctx, endpoint, cfg.Region, l.User, s.credentials)

	// The SDK quotes what such a process has printed.
	if _, ok := errors.AsType[*processcreds.ProviderError](err); ok {
		return "", errors.New("the credential_process of the AWS profile has given no credentials: run it to see why")
	}
	if err != nil {
		return "", fmt.Errorf("no AWS credentials: %w", err)
	}
	return token, nil
}

// regionOf returns the region in the name of an endpoint, or "".
func regionOf(host string) string {
	if match := regionInHost.FindStringSubmatch(host); match != nil {
		return match[1]
	}
	return ""
}
