// Package requests replays requests that were recorded from a real Marathon 1.11 and compares the responses.
//
// Each file in testdata holds the cases for one server configuration, one JSON object per line. A case starts with an
// empty tree. Each of its steps has a request ("do", and optionally "headers" and "json" or "text") and Marathon's
// "answer": status, headers, body and the plan of the deployment that it started.
//
// In a request, {{2/app/version}} stands for that part of the response to step 2, counted from 0, and
// {{2/app-version}} stands for that part without its version fields. In a response, <t2> is a timestamp from step 2,
// and <u2> is a UUID that step 2 showed first. The numbers 1 and 1.0 are different.
//
// A difference fails the test unless acceptedDifferences has a rule for it, and each rule must be named in
// cmd/stadion/docs/reference-differences.md. Use -requests.only to select cases by name.
package requests
