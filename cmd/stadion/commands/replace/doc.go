// Package replace implements "stadion takeover" and "stadion import", which replace a running Marathon. It derives a server's
// flags from Marathon's settings, also for "stadion setup". Package takeover has the protocol that the servers follow.
package replace
