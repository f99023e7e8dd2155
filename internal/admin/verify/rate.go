package verify

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"os"
	"slices"
	"strings"
	"time"

	"golang.org/x/time/rate"
)

// These are the paces of varve tier verify without --max-rate, in MB per second. A store on this
// machine shares its cores with the command, and most likely with a broker. MinIO holds a core for
// over a millisecond for each MiB. The local rate lets far fewer than one in a hundred produce
// requests meet that (docs/benchmarks.md).
const (
	UsualRate = 50
	LocalRate = 2
)

// defaultRate returns the MB per second at which the bucket of this URL is verified.
func defaultRate(ctx context.Context, bucket *url.URL) int {
	if bucket.Scheme == "file" {
		return LocalRate
	}

	// A host that cannot be looked up counts as another machine. A proxy may still reach it.
	addresses, _ := net.DefaultResolver.LookupNetIP(ctx, "ip", storeHost(bucket))
	if slices.ContainsFunc(addresses, isOwnAddress) {
		return LocalRate
	}
	return UsualRate
}

// storeHost returns the host of the endpoint of a bucket. It is empty for AWS itself.
func storeHost(bucket *url.URL) string {
	endpoint := cmp.Or(bucket.Query().Get("endpoint"), os.Getenv("AWS_ENDPOINT_URL_S3"), os.Getenv("AWS_ENDPOINT_URL"))
	if !strings.Contains(endpoint, "://") {
		endpoint = "//" + endpoint
	}

	u, err := url.Parse(endpoint)
	if err != nil {
		return ""
	}
	return u.Hostname()
}

// isOwnAddress returns true if this machine has the address.
func isOwnAddress(address netip.Addr) bool {
	own, _ := net.InterfaceAddrs() // without them, loopback addresses are still known
	return address.IsLoopback() || slices.ContainsFunc(own, func(a net.Addr) bool {
		network, isIP := a.(*net.IPNet)
		return isIP && network.IP.Equal(address.AsSlice())
	})
}

// rateNotice returns a line that says how long so many bytes take at a default rate. It is empty if
// they take less than a minute.
func rateNotice(bytes int64, megabytes int) string {
	takes := time.Duration(bytes/int64(megabytes*1e6)) * time.Second
	if takes < time.Minute {
		return ""
	}

	why := ""
	if megabytes == LocalRate {
		why = ", which spares the producers of a broker beside the store on this machine"
	}
	return fmt.Sprintf("%.1f MB take up to %s at %d MB a second%s: --max-rate sets another pace\n", float64(bytes)/1e6,
		takes, megabytes, why)
}

// newLimiter returns a limit of so many MB per second. 0 is no limit.
func newLimiter(megabytes int) *rate.Limiter {
	if megabytes == 0 {
		return rate.NewLimiter(rate.Inf, 0)
	}

	// After a pause, the reader catches up by 20 ms at most. Longer bursts delay others.
	perSecond := megabytes * 1e6
	return rate.NewLimiter(rate.Limit(perSecond), perSecond/50)
}
