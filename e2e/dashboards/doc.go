// Package dashboards has a real Prometheus scrape three brokers. It asks every query of the
// dashboards in deploy/grafana, compares the numbers with what clients did, and makes faults for
// the alerts in deploy/prometheus. It also asks for the series that Strimzi's dashboards read. No
// Grafana takes part. With made-up samples, promtool shows of each alert in which minute it fires,
// and that it is quiet in a healthy cluster.
//
// The tests TestAlerts* evaluate the shipped rules on real scrapes of healthy and broken clusters. They
// read the minutes of each `for` as seconds, and change nothing else; with -real-time, nothing at all.
//
// It needs prometheus and promtool on the PATH. Debian's package prometheus has both.
package dashboards
