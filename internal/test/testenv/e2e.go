//go:build e2e

package testenv

const endToEnd = true
