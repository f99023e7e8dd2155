// Package access stores ACLs, users, delegation tokens and quotas.
package access
