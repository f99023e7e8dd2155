package s3proxy

import (
	"context"
	"crypto/hmac"
	"errors"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"

	"varve/internal/admin"
	"varve/internal/httpapi"
	"varve/internal/table/credentials"
)

// maxSkew is S3's limit on the age of a signature.
const maxSkew = 15 * time.Minute

// authorization captures the key id, the region, the signed headers and the signature.
var authorization = regexp.MustCompile(`^AWS4-HMAC-SHA256 +Credential=(\w+)/\d{8}/([\w-]*)/s3/aws4_request, *` +
	`SignedHeaders=([\w;-]{1,1000}), *Signature=([0-9a-f]{64})$`)

func (p *proxy) authenticate(ctx context.Context, r *http.Request) (*admin.User, credentials.Keys, error) {
	var keys credentials.Keys
	var invalid error
	user, err := p.Auth.AuthenticateBy(ctx, r, "S3", func() (string, error) {
		if keys, invalid = p.Issuer.VerifyKeys(r.Header.Get("X-Amz-Security-Token")); invalid == nil {
			invalid = verifySignature(r, keys, p.Issuer.Now())
		}
		return keys.User, invalid
	})
	switch {
	case errors.Is(invalid, credentials.ErrExpired):
		// S3 has 400 here. DuckDB keeps using the keys of earlier queries, and only 403 makes it get new ones.
		err = &s3Error{http.StatusForbidden, "ExpiredToken", "The keys have expired: load the table again."}
	case errors.Is(invalid, credentials.ErrInvalid):
		err = &s3Error{http.StatusForbidden, "InvalidAccessKeyId",
			"The keys are not from this catalog, or their user or password has changed: load the table again."}
	case invalid != nil:
		err = invalid
	case err != nil:
		err = accessDenied(err.Error())
	}
	return user, keys, err
}

// verifySignature signs what the client has signed, and compares.
func verifySignature(r *http.Request, keys credentials.Keys, now time.Time) error {
	given := authorization.FindStringSubmatch(r.Header.Get("Authorization"))
	at, err := time.Parse("20060102T150405Z", r.Header.Get("X-Amz-Date"))
	if given == nil || err != nil {
		return &s3Error{http.StatusBadRequest, "AuthorizationHeaderMalformed",
			"Authorization or X-Amz-Date is invalid."}
	}
	if now.Sub(at).Abs() > maxSkew {
		return &s3Error{http.StatusForbidden, "RequestTimeTooSkewed",
			"The clocks of client and broker differ by more than 15 minutes."}
	}
	id, region, headers, signature := given[1], given[2], given[3], given[4]

	// A proxy has passed on the client's host in one of two headers.
	for _, host := range []string{r.Host, httpapi.Origin(r).Host} {
		signed := &http.Request{Method: r.Method, Host: host, Header: http.Header{}, ContentLength: r.ContentLength,
			URL: &url.URL{Path: r.URL.Path, RawPath: r.URL.RawPath, RawQuery: r.URL.RawQuery}}
		for name := range strings.SplitSeq(headers, ";") {
			// The signer adds these two. In lower case, it also takes headers that it would skip, as user-agent.
			if name != "host" && name != "x-amz-date" {
				signed.Header[name] = r.Header.Values(name)
			}
		}
		// A shared signer would cache a key for every region that clients name.
		signer := v4.NewSigner(func(o *v4.SignerOptions) { o.DisableURIPathEscaping = true })
		err := signer.SignHTTP(r.Context(), aws.Credentials{AccessKeyID: keys.ID, SecretAccessKey: keys.Secret}, signed,
			r.Header.Get("X-Amz-Content-Sha256"), "s3", region, at)
		_, want, _ := strings.Cut(signed.Header.Get("Authorization"), "Signature=")
		if err == nil && id == keys.ID && hmac.Equal([]byte(signature), []byte(want)) {
			return nil
		}
	}
	return &s3Error{http.StatusForbidden, "SignatureDoesNotMatch",
		"The signature is wrong. A proxy must keep the path, and pass on the client's Host with its port."}
}
