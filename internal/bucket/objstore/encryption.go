package objstore

import (
	"fmt"
	"net/url"
	"strings"
	"unicode"
)

// Encryption is server-side encryption, in S3's terms. The zero value leaves it to the bucket.
type Encryption struct {
	Algorithm string // AES256 (SSE-S3) or aws:kms (SSE-KMS)
	KMSKey    string // id, ARN or alias; empty: the store's default key
	BucketKey bool   // S3 Bucket Keys, which save most requests to KMS
}

// ParseEncryption returns what a bucket's URL asks for. It refuses parameters that are neither about
// encryption nor among others, as CheckURL does.
func ParseEncryption(u *url.URL, others ...string) (Encryption, error) {
	if err := CheckURL(u, append(others, "sse", "sse-kms-key-id", "sse-bucket-key")...); err != nil {
		return Encryption{}, err
	}

	// A parameter that is empty or malformed must not turn encryption off unnoticed.
	q, err := url.ParseQuery(u.RawQuery)
	e := Encryption{q.Get("sse"), q.Get("sse-kms-key-id"), q.Get("sse-bucket-key") == "true"}
	var want string
	switch {
	case err != nil && strings.Contains(u.RawQuery, "sse"):
		want = "parameters that are separated by & and percent-encoded"
	case q.Has("sse") && e.Algorithm != "AES256" && e.Algorithm != "aws:kms":
		want = "sse=AES256 or sse=aws:kms"
	case (q.Has("sse-kms-key-id") || q.Has("sse-bucket-key")) && e.Algorithm != "aws:kms":
		want = "sse=aws:kms with sse-kms-key-id and sse-bucket-key"
	case q.Has("sse-kms-key-id") && (e.KMSKey == "" || strings.ContainsFunc(e.KMSKey, unicode.IsSpace)):
		want = "the id, ARN or alias of a key in sse-kms-key-id"
	case q.Has("sse-bucket-key") && !e.BucketKey:
		want = "sse-bucket-key=true; without that parameter the bucket's setting counts"
	default:
		return e, nil
	}
	return Encryption{}, fmt.Errorf("bucket %s: want %s", Place(u), want)
}
