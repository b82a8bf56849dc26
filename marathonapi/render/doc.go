// Package render encodes apps, tasks, pods and deployments in Marathon's JSON format. It reads a snapshot of the state
// and knows nothing about requests or permissions.
//
// An Encoder streams a response of any length through one small buffer. A Cache keeps encoded apps and parts of lists
// until the revision of their spec changes, so that a large list is mostly copied.
package render
