package setup

import (
	"cmp"
	"net/url"
	"strings"

	"varve/internal/bucket/storageclass"
	"varve/internal/config/environ"
)

const classSetting = "varve.tier.storage.class"

// amazonClass costs no more than the standard one, apart from a fee for each object, and has no fee for reads.
var amazonClass = storageclass.S3.OfTier(storageclass.Automatic)

// chooseClass gives a new cluster on Amazon S3 a class that gets cheaper with age, unless the user has named one.
func (s *setup) chooseClass(env environ.Vars) error {
	d := s.description
	if !s.isNew || d.shared.lines[classSetting] > 0 || !isAmazon(d.shared.values[bucketSetting], env) {
		return nil
	}

	s.note("History is stored in %s, which makes it up to 83 %% cheaper while nobody reads it. To change that, edit "+
		"%s in %s (docs/cost.md).", amazonClass, classSetting, descriptionFile)
	return d.setShared(classSetting, amazonClass)
}

// isAmazon reports whether a bucket is known to be in Amazon S3. A profile on the hosts may name another store.
func isAmazon(bucketURL string, env environ.Vars) bool {
	u, err := url.Parse(bucketURL)
	if err != nil || u.Scheme != "s3" {
		return false
	}

	endpoint := cmp.Or(u.Query().Get("endpoint"), env.Get("AWS_ENDPOINT_URL_S3"), env.Get("AWS_ENDPOINT_URL"))
	if endpoint == "" {
		return !u.Query().Has("profile")
	}
	return strings.HasSuffix(strings.TrimSuffix(endpoint, "/"), ".amazonaws.com")
}
