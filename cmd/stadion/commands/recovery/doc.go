// Package recovery implements "stadion recover" and the variant of "stadion backup" that connects directly to etcd.
package recovery
