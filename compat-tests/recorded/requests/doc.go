// Package requests replays requests that were recorded from a real Marathon 1.11, and compares Stadion's responses with Marathon's.
//
// Each file in testdata contains the test cases for one server configuration, with one JSON object per line. A case starts with an empty
// group tree and consists of steps. The field "do" of a step holds the request. The optional field "headers" holds its headers, and the
// optional field "json" or "text" holds its body. The field "answer" holds the status, the headers and the body of Marathon's response,
// and the plan of the deployment that the request has started.
//
// Versions and IDs differ in every run, so the recordings use placeholders that refer to steps. Steps are numbered from 0.
//
//   - In a request, {{2/app/version}} is replaced with the value at the path app/version in the response to step 2.
//   - In a request, {{2/app-version}} is replaced with the value at the path app in that response, without its version fields.
//   - In a response, <t2> represents a timestamp from step 2.
//   - In a response, <u2> represents a UUID that first appeared in step 2.
//
// The comparison respects the notation of numbers, so it treats 1 and 1.0 as different values.
//
// Any difference fails the test unless acceptedDifferences has a rule that allows it. Each of these rules must be documented in
// cmd/stadion/docs/reference-differences.md. The flag -requests.only takes a regular expression that selects cases by name.
package requests
