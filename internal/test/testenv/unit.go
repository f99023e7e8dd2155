//go:build !e2e

package testenv

const endToEnd = false
