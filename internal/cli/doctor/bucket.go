package doctor

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"strings"
	"time"

	"github.com/google/uuid"

	"varve/internal/base/textfmt"
	"varve/internal/bucket/buckets"
	"varve/internal/bucket/objstore"
	"varve/internal/bucket/softdelete"
	"varve/internal/store/postgres"
	"varve/tiering"
)

// checkBucket puts, reads, lists and deletes small objects and a large one in the bucket.
func (d *doctor) checkBucket(ctx context.Context) []Diagnosis {
	if d.static.BucketURL == "" {
		return []Diagnosis{{Subject: "bucket", Status: DiagnosisOK, Found: "none is set: the disks have all records"}}
	}

	route, unknown := d.route()
	found := checkStore(ctx, route.Destination(), d.static.BucketSourceURL, unknown != nil)
	if note := route.DescribeDestination(d.static.BucketURL); note != "" {
		found[0].Found += "; " + note
	}
	return found
}

// checkStore is checkBucket for the store at url. mayHaveMoved says that Postgres has not told where the bucket is.
func checkStore(ctx context.Context, url, source string, mayHaveMoved bool) []Diagnosis {
	trial, err := buckets.OpenTrial(ctx, url, source)
	if err != nil {
		return judgeBucket([]buckets.CheckStep{{What: "open it", Err: err}}, false)
	}
	defer trial.Close()

	b := trial.Bucket
	findings := buckets.Examine(ctx, b)
	found := judgeBucket(findings.Steps, findings.KeepsVersions)
	if found[0].Status != DiagnosisOK {
		return found
	}
	if mayHaveMoved {
		if err := objstore.CheckUnmarked(ctx, b); err != nil {
			return []Diagnosis{{"bucket", DiagnosisError, textfmt.OneLine(buckets.Explain(err)),
				"the cluster may use another store, which was not checked",
				"set varve.bucket.url to the store that the cluster uses", "docs/move-store.md"}}
		}
	}
	if trial.Unused {
		found[0].Found += "; " + buckets.NoBucketYet
	}
	found = append(found, judgeFindings(findings)...)
	found = append(found, checkEncryption(ctx, b, url)...)
	if findings.KeepsVersions && findings.Erasure != nil {
		return append(found, Diagnosis{Subject: largeObjectSubject, Status: DiagnosisWarning,
			Found: "not tried", Why: "the store would keep its old version", Do: "run varve bucket check",
			See: "docs/object-stores.md"})
	}
	return append(found, judgeLargeObject(tryLargeObject(ctx, b)))
}

// judgeFindings has the notes and warnings of varve bucket check, for a store that has passed all steps.
func judgeFindings(f buckets.Findings) (found []Diagnosis) {
	describe := func(err error) string { return textfmt.OneLine(buckets.Explain(err)) }
	if !f.SoftDeleteUntil.IsZero() {
		found = append(found, Diagnosis{Subject: "bucket, soft delete", Status: DiagnosisOK,
			Found: softdelete.Describe(f.SoftDeleteUntil)})
	}
	if f.Erasure != nil {
		found = append(found, Diagnosis{"bucket, old versions", DiagnosisWarning, describe(f.Erasure),
			buckets.VersionsAreHeld, "fix it, then run varve bucket check", "docs/erasure.md"})
	}
	if problem := f.TakeoverProblem(describe); problem != "" {
		found = append(found, Diagnosis{"bucket, conditional writes", DiagnosisWarning, problem,
			"topics with one replica need a takeover after a crash", "keep three replicas, or use another store",
			"docs/object-stores.md#conditional-writes"})
	}
	return found
}

// checkLocation says nothing while varve.bucket.url is the cluster's one store. checkPostgres reports that server.
func (d *doctor) checkLocation(ctx context.Context) []Diagnosis {
	if _, err := d.image(); err != nil || d.static.BucketURL == "" {
		return nil
	}
	var route buckets.Route
	store, err := postgres.Open(ctx, postgres.Config{URL: d.static.MetadataURL})
	if err == nil {
		defer store.Close()
		route, err = buckets.Locate(ctx, store, d.static.BucketURL)
	}

	f := Diagnosis{Subject: "bucket location", Status: DiagnosisWarning,
		See: "docs/move-store.md"}
	switch {
	case err != nil:
		f.Found, f.Why = textfmt.OneLine(err), "a broker refuses a copy that is incomplete, or while others run"
	case isUnmounted(ctx, store, route.Read):
		f.Status = DiagnosisError
		f.Found, f.Why = route.Read+" is not the directory that the brokers have used", "history cannot be read"
		f.Do, f.See = "mount its file system, or run this where the brokers run", "docs/object-stores.md"
	case route.New != "":
		f.Found, f.Why = "the bucket is moving to "+route.New, "until that ends, uploads need both stores"
		f.Do = "unless it is running: " + commandOf("varve tier move", []string{route.New})
	case route.Old != d.static.BucketURL:
		f.Found, f.Why = "the bucket has moved to "+route.Old, "after losing Postgres, nothing would know that"
		f.Do = "set varve.bucket.url to that URL"
	default:
		return nil
	}
	return []Diagnosis{f}
}

// isUnmounted reports whether brokers have used a bucket, and its directory is none on this machine.
func isUnmounted(ctx context.Context, store *postgres.Store, url string) bool {
	recorded, err := store.BucketLocation(ctx)
	if err != nil || recorded.Version == 0 || !strings.HasPrefix(url, "file:") {
		return false
	}
	_, err = buckets.OpenExisting(ctx, url)
	return errors.Is(err, fs.ErrNotExist)
}

// largeObjectBytes is more than proxies take by default, and little enough for a slow line.
const largeObjectBytes = 8 << 20

const largeObjectSubject = "bucket, large object"

// tryLargeObject puts a large object, reads it back and deletes it. It returns how long the first
// two took.
func tryLargeObject(ctx context.Context, b tiering.Bucket) (put, read time.Duration, err error) {
	data := make([]byte, largeObjectBytes)
	_, _ = rand.Read(data) // never fails; a store could compress other bytes
	key := buckets.CheckPrefix + uuid.NewString()
	defer func() { err = errors.Join(err, deleteProbe(ctx, b, key)) }()

	began := time.Now()
	if err := buckets.PutAndCompare(ctx, b, key, data, false); err != nil {
		return 0, 0, err
	}
	put = time.Since(began)

	body, err := b.Get(ctx, key, 0, largeObjectBytes)
	if err != nil {
		return 0, 0, err
	}
	defer body.Close()
	got, err := io.ReadAll(body)
	if err == nil && !bytes.Equal(got, data) {
		err = errors.New("other bytes came back")
	}
	return put, time.Since(began) - put, err
}

// deleteProbe deletes an object even if the time for the examination is over.
func deleteProbe(ctx context.Context, b tiering.Bucket, key string) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
	defer cancel()
	return b.Delete(ctx, []string{key})
}

// judgeLargeObject judges what tryLargeObject has found. A line that is only slow is no error.
func judgeLargeObject(put, read time.Duration, err error) Diagnosis {
	const subject = largeObjectSubject
	size := textfmt.Bytes(largeObjectBytes)
	if err == nil {
		return Diagnosis{Subject: subject, Status: DiagnosisOK, Found: fmt.Sprintf("%s are put in %s and read in %s",
			size, put.Round(time.Millisecond), read.Round(time.Millisecond))}
	}

	f := Diagnosis{subject, DiagnosisError, size + ": " + textfmt.OneLine(buckets.Explain(err)),
		"segments are larger than that: they are not uploaded, and the disks fill",
		"raise the limits for size and time of what stands before the store, such as a proxy", "docs/object-stores.md"}
	if errors.Is(err, context.DeadlineExceeded) {
		f.Status = DiagnosisWarning
		f.Found = fmt.Sprintf("%s are not put and read within %s", size, checkTimeout)
		f.Why = "uploads may fall behind the producers"
		f.Do = "look at the line between this machine and the store"
	}
	return f
}

// judgeBucket judges what a bucket did of what Varve needs, and whether it keeps what is deleted.
func judgeBucket(steps []buckets.CheckStep, keepsVersions bool) []Diagnosis {
	var failed []Diagnosis
	for _, step := range steps {
		if step.Err != nil {
			failed = append(failed, Diagnosis{"bucket", DiagnosisError, step.What + ": " +
				textfmt.OneLine(buckets.Explain(step.Err)),
				"nothing is uploaded, and the disks fill", "fix it, then run varve bucket check",
				"docs/object-stores.md"})
		}
	}
	if len(failed) > 0 {
		return failed
	}

	f := Diagnosis{Subject: "bucket", Status: DiagnosisOK, Found: "it does what Varve needs"}
	if keepsVersions {
		f.Found += "; " + buckets.VersionsStay
	}
	return []Diagnosis{f}
}
