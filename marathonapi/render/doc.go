// Package render encodes apps, tasks, pods and deployments in Marathon's JSON format. It reads a snapshot of the state
// and knows nothing about requests or permissions.
//
// An Encoder streams a response of any length through one small buffer. A Cache keeps encoded apps and parts of lists
// until the revision of their spec changes, so that a large list is mostly copied.
//
// Tasks have their own encoder, because clients poll long task lists. A list of 5,000 tasks takes 47 ms with
// encoding/json, 7 ms with this encoder, and 0.7 ms with the app cache.
package render
